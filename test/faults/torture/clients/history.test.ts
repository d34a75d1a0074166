import { expect } from 'chai';

import type { MutationRecord } from '../../histories/history-record.ts';
import { at } from '../../histories/small-records.ts';
import { type Fate, History } from './history.ts';

describe('History', () => {
  it('counts a write as unknown, and without an end, until its answer is there', () => {
    const history = new History();
    const write = begin(history, 1, 'k', 'a');
    expect(write).to.deep.include({ outcome: 'unknown', endedAt: null });
    history.end(write, { outcome: 'ok', position: at('1.c04d-2') });
    expect(write).to.deep.include({ outcome: 'ok', position: at('1.c04d-2') });
    expect(write.endedAt).to.be.at.least(write.invokedAt);
  });

  it('notes what became of the unknown writes of a round, and only of those', () => {
    const history = new History();
    const [here, gone, shared] = ['here', 'gone', 'shared'].map((key) => begin(history, 1, key));
    begin(history, 1, 'shared', 'shared-b');
    const later = begin(history, 2, 'later', 'later-a');
    history.settle(1, [
      { key: 'here', value: 'here-a', position: at('1.c04d-5') },
      { key: 'gone', value: null, position: null },
      { key: 'shared', value: null, position: null },
      { key: 'later', value: null, position: null },
    ]);
    expect(here).to.deep.include({ seen: 'present', position: at('1.c04d-5') });
    expect(gone).to.deep.include({ seen: 'absent' });
    // Another write of the same key may have hidden it, so nothing is known.
    expect(shared).to.deep.include({ seen: undefined });
    expect(shared!.endedAt).to.be.a('number');
    expect(later).to.deep.include({ seen: undefined, endedAt: null });
  });

  it('notes the fate of every write of a round, and where it is', () => {
    const history = new History();
    const [kept, unknown, gone, aside] = ['kept', 'unknown', 'gone', 'aside'].map((key) =>
      begin(history, 1, key),
    );
    const later = begin(history, 2, 'later', 'later-a');
    for (const write of [kept!, aside!]) history.end(write, { outcome: 'ok', position: null });
    const fates = new Map<unknown, Fate>([
      [kept, { kind: 'survived', position: at('1.c04d-5') }],
      [unknown, { kind: 'survived', position: at('1.c04d-6') }],
      [gone, { kind: 'gone' }],
      [aside, { kind: 'set-aside', position: at('1.c04d-9') }],
    ]);
    history.settleByFate(1, (write) => fates.get(write)!);
    expect(kept).to.deep.include({ seen: undefined, position: at('1.c04d-5') });
    expect(unknown).to.deep.include({ seen: 'present', position: at('1.c04d-6') });
    expect(gone).to.deep.include({ seen: 'absent', position: null });
    expect(aside).to.deep.include({ seen: 'set-aside', position: at('1.c04d-9') });
    for (const write of [unknown, gone]) expect(write!.endedAt).to.be.a('number');
    expect(later).to.deep.include({ seen: undefined, endedAt: null });
  });
});

function begin(history: History, round: number, key: string, value = `${key}-a`): MutationRecord {
  return history.begin(round, { clientId: 'c', nodeId: 'n1', key, value, ackAsked: 'local' });
}
