import { expect } from 'chai';

import type { Value } from '../reads/subjects.ts';
import { type Ending, LANDING_MS_MAX, Register } from './register.ts';

describe('the model of a key that clients and the operator write', () => {
  let nowMs: number;
  let register: Register;
  const now = (): number => (nowMs += 1);
  const write = (value: Value, ending: Ending = 'done'): void => register.beginWrite([value])(ending);
  const flawOf = (value: Value): string | undefined =>
    register.judge('a read', value, { beginMs: now(), endMs: now() })?.kind;

  beforeEach(() => {
    nowMs = 0;
    register = new Register('k', { now });
  });

  it('finds a lost write, a replaced value and a value from nowhere', () => {
    write('a');
    write('b');
    expect(['b', null, 'a', 'c'].map(flawOf)).to.deep.equal([undefined, 'lost', 'stale', 'phantom']);
  });

  it('accepts either of two writes that overlap', () => {
    const end = register.beginWrite(['a']);
    write('b');
    end('done');
    expect(['a', 'b', null].map(flawOf)).to.deep.equal([undefined, undefined, 'lost']);
  });

  it('lets an undo explain only the value of its moment', () => {
    write('a');
    write('b');
    const moment = { beginMs: now(), endMs: now() };
    write('c');
    register.beginWrite(register.valuesDuring(moment))('done');
    expect(['a', 'b', 'c'].map(flawOf)).to.deep.equal(['stale', undefined, 'stale']);
  });

  it('lets a failed write land late, but not for ever', () => {
    write('a', 'unknown');
    write('b');
    expect(flawOf('a')).to.equal(undefined);
    nowMs += LANDING_MS_MAX;
    write('c');
    expect(flawOf('a')).to.equal('stale');
  });

  it('lets an evictable key vanish, but not come back after a delete', () => {
    register = new Register('k', { now, isEvictable: true });
    write('a');
    expect(flawOf(null)).to.equal(undefined);
    write(null);
    expect(flawOf('a')).to.equal('stale');
  });
});
