import { expect } from 'chai';
import { at } from '../../histories/small-records.ts';
import { checkEarlyGroup } from './early-group.ts';

describe('checkEarlyGroup', () => {
  const operation = { key: 'k', value: 'v', position: at('1.c04d-7') };
  const hidden = { operations: [operation], shown: [] };
  const shown = { ...hidden, shown: [operation] };
  const gone = { ...operation, position: null, outcome: 'unknown', seen: 'absent' } as const;
  const kept = { ...operation, outcome: 'unknown', seen: 'present' } as const;
  const kindsOf = (...args: Parameters<typeof checkEarlyGroup>): string[] =>
    checkEarlyGroup(...args).map(({ kind }) => kind);

  it('accepts a hidden write that is gone, and a shown one that is kept', () => {
    expect(kindsOf(hidden, [gone])).to.deep.equal([]);
    expect(kindsOf(shown, [kept])).to.deep.equal([]);
  });

  it('finds a value that was shown and taken back', () => {
    expect(kindsOf(shown, [gone])).to.deep.equal(['lost']);
  });

  it('finds a position with two values', () => {
    expect(kindsOf(hidden, [gone, { ...kept, value: 'other' }])).to.deep.equal(['misplaced']);
  });

  it('frees the position of a removed write only if no client has learned of it', () => {
    const rival = { ...kept, value: 'other' };
    expect(kindsOf({ ...hidden, mayBeRemoved: true }, [gone, rival])).to.deep.equal([]);
    expect(kindsOf({ ...hidden, mayBeRemoved: true }, [kept, rival])).to.deep.equal(['misplaced']);
    expect(kindsOf({ ...shown, mayBeRemoved: true }, [gone, rival])).to.include('misplaced');
  });

  it('finds a refused write that the replica had', () => {
    expect(kindsOf(hidden, [{ ...gone, outcome: 'failed' }])).to.deep.equal(['phantom']);
  });

  it('finds a 200 for a write that only the replica synced', () => {
    expect(kindsOf(hidden, [{ ...kept, outcome: 'ok' }])).to.deep.equal(['unsynced']);
  });
});
