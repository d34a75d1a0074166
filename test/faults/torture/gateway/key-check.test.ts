import { expect } from 'chai';

import { type Command, DATA_TYPES, NO_MEMBER } from './data-types.ts';
import { type Outcome, type Write, checkKey } from './key-check.ts';

const set = (value: string, outcome: Outcome): Write => ({
  command: ['SET', 'k', value],
  outcome,
  detail: '',
});
const del = (outcome: Outcome): Write => ({ command: ['DEL', 'k'], outcome, detail: '' });
const incr = (outcome: Outcome): Write => ({ command: ['INCR', 'k'], outcome, detail: '' });
const verdicts = (values: readonly (string | null)[], writes: readonly Write[]): string[] =>
  values.map(
    (value) => checkKey('k', new Map(value === null ? [] : [[NO_MEMBER, value]]), writes)[0]?.kind ?? 'right',
  );
const write = (command: Command, outcome: Outcome = 'acknowledged'): Write => ({
  command,
  outcome,
  detail: '',
});
const findingsOf = (members: Readonly<Record<string, string>>, writes: readonly Write[]): string[] =>
  checkKey('k', new Map(Object.entries(members)), writes).map(({ kind, key }) => `${kind} ${key}`);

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

  for (const type of DATA_TYPES.filter(({ name }) => name !== 'string')) {
    const [a, b] = [
      { key: 'k', member: 'a' },
      { key: 'k', member: 'b' },
    ];

    it(`finds the member of a ${type.name} that a neighbour's write has dropped or brought back`, () => {
      const writes = [write(type.assign(a, 1)), write(type.assign(b, 1))];
      expect(findingsOf({ a: '1', b: '1' }, writes)).to.deep.equal([]);
      expect(findingsOf({ b: '1' }, writes)).to.deep.equal(['lost k a']);
      expect(findingsOf({}, writes)).to.deep.equal(['lost k a', 'lost k b']);
      writes.push(write(type.remove(a)));
      expect(findingsOf({ b: '1' }, writes)).to.deep.equal([]);
      expect(findingsOf({ a: '1', b: '1' }, writes)).to.deep.equal(['stale k a']);
    });

    it(`finds a member of a ${type.name} that was refused, or never sent`, () => {
      const writes = [write(type.assign(a, 1), 'refused')];
      expect(findingsOf({ a: '1', b: '1' }, writes)).to.deep.equal(['phantom k a', 'phantom k b']);
    });

    const { increment } = type;
    if (increment === undefined) continue;

    it(`finds an abandoned write that overtakes a later one in a ${type.name}`, () => {
      const writes = [write(type.assign(a, 1), 'abandoned'), write(type.assign(a, 2))];
      expect(findingsOf({ a: '2' }, writes)).to.deep.equal([]);
      expect(findingsOf({ a: '1' }, writes)).to.deep.equal(['stale k a']);
    });

    it(`counts the increments of each member of a ${type.name} by themselves`, () => {
      const writes = [write(increment(a)), write(increment(b), 'abandoned'), write(increment(b))];
      expect(findingsOf({ a: '1', b: '2' }, writes)).to.deep.equal([]);
      expect(findingsOf({ a: '2' }, writes)).to.deep.equal(['phantom k a', 'lost k b']);
    });
  }
});
