import { expect } from 'chai';

import type { MutationRecord, ReadOutcome } from '../../histories/history-record.ts';
import { at, read, write } from '../../histories/small-records.ts';
import { checkPositions, checkReading, checkSessionRead } from './history-check.ts';

const KEY = 'k';

describe('history check', () => {
  describe('of what is read for one key', () => {
    it('accepts the value of the one acknowledged write', () => {
      expect(judge('a', [put('a', 1, 2)])).to.equal(undefined);
    });

    it('calls an acknowledged write that is not there lost', () => {
      expect(judge(null, [put('a', 1, 2)])).to.equal('lost');
    });

    it('calls an older value stale where a later write was acknowledged', () => {
      const writes = [put('a', 1, 2), put('b', 3, 4)];
      expect(judge('a', writes)).to.equal('stale');
      expect(judge('b', writes)).to.equal(undefined);
    });

    it('calls a value that nobody sent a phantom', () => {
      expect(judge('z', [put('a', 1, 2)])).to.equal('phantom');
      expect(judge('z', [])).to.equal('phantom');
    });

    it('calls a value that was refused a phantom', () => {
      expect(judge('a', [put('a', 1, 2, { outcome: 'failed' })])).to.equal('phantom');
      expect(judge(null, [put('a', 1, 2, { outcome: 'failed' })])).to.equal(undefined);
    });

    it('accepts both fates of an unknown write', () => {
      const writes = [put('a', 1, 2), put('b', 3, null, { outcome: 'unknown' })];
      expect(judge('a', writes)).to.equal(undefined);
      expect(judge('b', writes)).to.equal(undefined);
    });

    it('does not accept another fate of an unknown write than the one that was seen', () => {
      expect(judge(null, [put('a', 1, 5, { outcome: 'unknown', seen: 'present' })])).to.equal('lost');
      expect(judge('a', [put('a', 1, 5, { outcome: 'unknown', seen: 'absent' })])).to.equal('phantom');
    });

    it('accepts either of two writes that overlap, where no positions tell which came last', () => {
      const writes = [put('a', 1, 4), put('b', 2, 3)];
      expect(judge('a', writes)).to.equal(undefined);
      expect(judge('b', writes)).to.equal(undefined);
    });

    it('lets positions decide between two writes that overlap', () => {
      const writes = [
        put('a', 1, 4, { position: at('1.c04d-7') }),
        put('b', 2, 3, { position: at('1.c04d-8') }),
      ];
      expect(judge('a', writes)).to.equal('stale');
      expect(judge('b', writes)).to.equal(undefined);
    });

    it('does not compare positions of different epochs', () => {
      const writes = [
        put('a', 1, 4, { position: at('2.aaaa-7') }),
        put('b', 2, 3, { position: at('1.c04d-8') }),
      ];
      expect(judge('a', writes)).to.equal(undefined);
    });

    it('accepts absence after an acknowledged or unknown delete, not before one', () => {
      expect(judge(null, [put('a', 1, 2), del(3, 4)])).to.equal(undefined);
      expect(judge(null, [put('a', 1, 2), del(3, null, { outcome: 'unknown' })])).to.equal(undefined);
      expect(judge(null, [del(1, 2), put('a', 3, 4)])).to.equal('lost');
      expect(judge('a', [put('a', 1, 2), del(3, 4)])).to.equal('stale');
    });

    it('does not take a delete that wrote nothing, or was refused, for a reason of absence', () => {
      expect(judge(null, [put('a', 1, 2), del(3, 4, { outcome: 'not-found' })])).to.equal('lost');
      expect(judge(null, [put('a', 1, 2), del(3, 4, { outcome: 'failed' })])).to.equal('lost');
    });

    it('does not let an unknown delete of long ago excuse a lost write', () => {
      expect(judge(null, [del(1, 5, { outcome: 'unknown' }), put('a', 6, 7)])).to.equal('lost');
    });

    it('does not miss a write that was set aside, and calls it a phantom where it is all the same', () => {
      const writes = [put('a', 1, 2), put('b', 3, 4, { seen: 'set-aside' })];
      expect(judge('a', writes)).to.equal(undefined);
      expect(judge(null, writes)).to.equal('lost');
      expect(judge('b', writes)).to.equal('phantom');
    });

    it('does not take a delete that was set aside, or is known not to have happened, for a reason of absence', () => {
      expect(judge(null, [put('a', 1, 2), del(3, 4, { seen: 'set-aside' })])).to.equal('lost');
      expect(judge(null, [put('a', 1, 2), del(3, 4, { outcome: 'unknown', seen: 'absent' })])).to.equal(
        'lost',
      );
      expect(judge('a', [put('a', 1, 2), del(3, 4, { seen: 'set-aside' })])).to.equal(undefined);
    });

    it('calls a write misplaced that has another position than the acknowledged one', () => {
      const writes = [put('a', 1, 2, { position: at('1.c04d-7') })];
      expect(checkReading({ key: KEY, value: 'a', position: at('1.c04d-8') }, writes)?.kind).to.equal(
        'misplaced',
      );
      expect(checkReading({ key: KEY, value: 'a', position: at('1.c04d-7') }, writes)).to.equal(undefined);
    });
  });

  it('judges the positions of effective writes only, and across epochs only in one history', () => {
    const kindsOf = (writes: readonly MutationRecord[], isOneHistory: boolean): readonly string[] =>
      checkPositions(writes, { isOneHistory }).map(({ kind }) => kind);
    const first = put('a', 1, 2, { position: at('1.c04d-9') });
    const lower = put('b', 3, 4, { position: at('1.c04d-8') });
    const ofNextEpoch = put('b', 3, 4, { position: at('2.aaaa-8') });
    expect(kindsOf([first, lower], false)).to.deep.equal(['misplaced']);
    expect(kindsOf([first, { ...lower, outcome: 'unknown' }], false)).to.deep.equal([]);
    expect(kindsOf([first, ofNextEpoch], false)).to.deep.equal([]);
    expect(kindsOf([first, ofNextEpoch], true)).to.deep.equal(['misplaced']);
    expect(kindsOf([{ ...first, seen: 'set-aside' }, ofNextEpoch], true)).to.deep.equal([]);
  });

  describe("of a read that passes the reader's own write as min", () => {
    const writes = [
      put('older', 1, 2, { position: at('1.c04d-7') }),
      put('own', 3, 4, { position: at('1.c04d-8') }),
      put('later', 5, 6, { position: at('2.aaaa-9') }),
      put('refused', 7, 8, { outcome: 'failed' }),
      put('unknown', 9, null, { outcome: 'unknown' }),
    ];
    const verdictOn = (outcome: ReadOutcome, value: string | null = null, etag?: string): string => {
      const more = {
        outcome,
        minPosition: at('1.c04d-8'),
        keyPosition: etag === undefined ? null : at(etag),
      };
      return checkSessionRead(read(KEY, value, [11, 12], '2.aaaa-20', more), writes)?.kind ?? 'right';
    };

    it('accepts the own write and a later one, also of a later epoch and of one whose client heard nothing', () => {
      expect(verdictOn('ok', 'own', '1.c04d-8')).to.equal('right');
      expect(verdictOn('ok', 'later', '2.aaaa-9')).to.equal('right');
      expect(verdictOn('ok', 'unknown', '2.aaaa-11')).to.equal('right');
    });

    it('calls an older value stale', () => {
      expect(verdictOn('ok', 'older', '1.c04d-7')).to.equal('stale');
    });

    it('calls the write lost where the node says that there is no such key or position', () => {
      expect(verdictOn('not-found')).to.equal('lost');
      expect(verdictOn('position-lost')).to.equal('lost');
    });

    it('calls a value that nobody wrote, or that was refused, a phantom', () => {
      expect(verdictOn('ok', 'z', '1.c04d-9')).to.equal('phantom');
      expect(verdictOn('ok', 'refused', '1.c04d-9')).to.equal('phantom');
    });

    it('finds a write that is shown at another position than it was acknowledged at, or at none', () => {
      expect(verdictOn('ok', 'later', '2.aaaa-12')).to.equal('misplaced');
      expect(verdictOn('ok', 'own')).to.equal('misplaced');
    });

    it('accepts that no answer came in time, but no other failure', () => {
      expect(verdictOn('unknown')).to.equal('right');
      expect(verdictOn('not-reached')).to.equal('right');
      expect(verdictOn('failed')).to.equal('different');
    });
  });
});

function judge(value: string | null, writes: readonly MutationRecord[]): string | undefined {
  return checkReading({ key: KEY, value, position: null }, writes)?.kind;
}

function put(
  value: string,
  from: number,
  until: number | null,
  more: Partial<MutationRecord> = {},
): MutationRecord {
  return write(KEY, value, [from, until], null, more);
}

function del(from: number, until: number | null, more: Partial<MutationRecord> = {}): MutationRecord {
  return put('', from, until, { kind: 'delete', value: null, ...more });
}
