import { expect } from 'chai';
import { EpochHistory } from '../../../../lib/protocol/epoch-history.ts';
import { TableAgreement } from '../../../../lib/storage/table/check/table-agreement.ts';

const [FIRST, SECOND, FOREIGN] = ['1', '2', 'f'].map((digit) => digit.repeat(32)) as [string, string, string];
/** The first epoch ended with LSN 100. */
const HISTORY = EpochHistory.EMPTY.opened({ number: 1, id: FIRST }, { lsn: 0, chain: 0 }).opened(
  { number: 2, id: SECOND },
  { lsn: 100, chain: 7 },
);

describe('TableAgreement', () => {
  let agreement: TableAgreement;
  beforeEach(() => {
    agreement = new TableAgreement(() => HISTORY);
  });

  it('has no finding until both nodes have a digest at one LSN, in either order', () => {
    agreement.noteOwn({ lsn: 110, digest: 'a' });
    agreement.notePrimary(
      [
        { lsn: 109, digest: 'x' },
        { lsn: 111, digest: 'b' },
      ],
      SECOND,
    );
    expect(agreement.finding).to.equal(undefined);
    agreement.noteOwn({ lsn: 111, digest: 'b' });
    expect(agreement.finding).to.deep.equal({ isSound: true, lsn: 111 });
    agreement.noteOwn({ lsn: 120, digest: 'c' });
    agreement.notePrimary([{ lsn: 120, digest: 'c' }], SECOND);
    expect(agreement.finding).to.deep.equal({ isSound: true, lsn: 120 });
  });

  it('names the first LSN at which tables differed, until they are equal again', () => {
    for (const [lsn, own, primarys] of [
      [110, 'a', 'a'],
      [120, 'b', 'x'],
      [130, 'c', 'y'],
    ] as const) {
      agreement.noteOwn({ lsn, digest: own });
      agreement.notePrimary([{ lsn, digest: primarys }], SECOND);
    }
    expect(agreement.finding).to.deep.equal({ isSound: false, lsn: 120 });
    agreement.notePrimary([{ lsn: 140, digest: 'd' }], SECOND);
    agreement.noteOwn({ lsn: 140, digest: 'd' });
    expect(agreement.finding).to.deep.equal({ isSound: true, lsn: 140 });
  });

  it('does not compare with what a former primary had beyond the fork, or one of another history', () => {
    agreement.noteOwn({ lsn: 105, digest: 'a' });
    agreement.notePrimary([{ lsn: 105, digest: 'lost' }], FIRST);
    agreement.notePrimary([{ lsn: 105, digest: 'foreign' }], FOREIGN);
    expect(agreement.finding).to.equal(undefined);
    agreement.notePrimary([{ lsn: 105, digest: 'a' }], SECOND);
    expect(agreement.finding).to.deep.equal({ isSound: true, lsn: 105 });
  });

  it('keeps a bounded number of digests, and sends the newest to its followers', () => {
    for (let lsn = 101; lsn <= 200; lsn += 1) agreement.noteOwn({ lsn, digest: `${lsn}` });
    expect(agreement.newest.map(({ lsn }) => lsn)).to.deep.equal([197, 198, 199, 200]);
    agreement.notePrimary([{ lsn: 101, digest: 'x' }], SECOND);
    expect(agreement.finding).to.equal(undefined);
  });
});
