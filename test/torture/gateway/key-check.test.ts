import { expect } from 'chai';

import { type Outcome, type Write, checkKey } from './key-check.ts';

const set = (value: string, outcome: Outcome): Write => ({
  command: ['SET', 'k', value],
  outcome,
  detail: '',
});
const del = (outcome: Outcome): Write => ({ command: ['DEL', 'k'], outcome, detail: '' });
const incr = (outcome: Outcome): Write => ({ command: ['INCR', 'k'], outcome, detail: '' });
const verdicts = (values: readonly (string | null)[], writes: readonly Write[]): string[] =>
  values.map((value) => checkKey('k', value, writes)?.kind ?? 'right');

describe('the judge of the gateway campaign', () => {
  it('accepts only the last acknowledged value, or a later one that was not refused', () => {
    const writes = [
      set('a', 'abandoned'),
      set('b', 'acknowledged'),
      set('c', 'unknown'),
      set('d', 'refused'),
    ];
    expect(verdicts([null, 'a', 'b', 'c', 'd'], writes)).to.deep.equal([
      'lost',
      'stale',
      'right',
      'right',
      'phantom',
    ]);
  });

  it('finds a deletion that overtakes a write, or is overtaken', () => {
    expect(verdicts([null, 'a'], [del('abandoned'), set('a', 'acknowledged')])).to.deep.equal([
      'stale',
      'right',
    ]);
    expect(verdicts([null, 'a'], [set('a', 'abandoned'), del('acknowledged')])).to.deep.equal([
      'right',
      'stale',
    ]);
  });

  it('finds an increment that is lost, or counts too often', () => {
    const writes = [incr('abandoned'), incr('refused'), incr('acknowledged')];
    expect(verdicts([null, '1', '2', '3'], writes)).to.deep.equal(['lost', 'right', 'right', 'phantom']);
  });
});
