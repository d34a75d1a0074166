import { expect } from 'chai';
import { EpochHistory } from '../../../lib/protocol/epoch-history.ts';
import { classifyWrite } from '../../../lib/tools/salvage/salvage-classification.ts';
import { FORK_LSN, OWN_EPOCH } from './salvage-sample.ts';

describe('the classification of a salvaged write', () => {
  const history = new EpochHistory([
    { ...OWN_EPOCH, firstLsn: 1, lastLsn: 7, endChain: 1 },
    { number: 3, id: `beef${'0'.repeat(28)}`, firstLsn: 8, lastLsn: null, endChain: null },
  ]);
  const abandoned = { history, forkLsn: FORK_LSN };
  const write = { kind: 'put', key: 'k', value: 'own', position: '3.beef-12', wallMs: null } as const;
  const classified = (position: string, value = 'other'): string =>
    classifyWrite(write, { value, position }, abandoned);

  it('treats a key as still newest up to the fork, in every shared epoch', () => {
    for (const position of ['1.c04d-1', '1.c04d-7', '3.beef-8', `3.beef-${FORK_LSN}`]) {
      expect(classified(position), position).to.equal('still-newest');
    }
  });

  it('treats a key as superseded after the fork, whatever its epoch', () => {
    for (const position of [`3.beef-${FORK_LSN + 1}`, '4.aaaa-11', '4.aaaa-99']) {
      expect(classified(position), position).to.equal('superseded');
    }
  });

  it('treats an LSN before the fork as superseded if its epoch is not in the abandoned history', () => {
    for (const position of ['2.aaaa-9', '1.c04d-8', '3.beef-7', '1.0000-5', '2.aaaa-5', 'odd']) {
      expect(classified(position), position).to.equal('superseded');
    }
  });

  it('treats a write as in place if the cluster has the same state', () => {
    expect(classified('4.aaaa-99', 'own')).to.equal('in-place');
    expect(classified('1.c04d-1', 'own')).to.equal('in-place');
    const deletion = { kind: 'delete', key: 'k', position: '3.beef-12', wallMs: null } as const;
    expect(classifyWrite(deletion, undefined, abandoned)).to.equal('in-place');
    expect(classifyWrite(deletion, { value: '', position: '1.c04d-7' }, abandoned)).to.equal('still-newest');
    expect(classifyWrite(deletion, { value: '', position: '4.aaaa-11' }, abandoned)).to.equal('superseded');
  });

  it('can not tell a key that was deleted from one that never was', () => {
    expect(classifyWrite(write, undefined, abandoned)).to.equal('absent');
  });
});
