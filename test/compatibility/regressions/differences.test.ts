import { expect } from 'chai';
import { differencesBetween, mismatches } from './differences.ts';
import type { Observation } from './observe.ts';

const CALL: Observation = { subject: 'save', outcome: 'succeeds', replies: '+OK' };

const withRequests = (...counts: number[]): Observation[] =>
  counts.map((requests) => ({ ...CALL, cost: { requests, loggedBytes: 0 } }));
const withBytes = (...sizes: number[]): Observation[] =>
  sizes.map((loggedBytes) => ({ ...CALL, cost: { requests: 1, loggedBytes } }));
const namesOf = (earlier: Observation[], later: Observation[]): string[] =>
  differencesBetween(earlier, later).map(({ name }) => name);

describe('the comparison of workloads on two releases', () => {
  it('finds another reply or outcome in any call', () => {
    expect(namesOf([CALL, CALL], [CALL, { ...CALL, replies: ':1' }])).to.deep.equal(['save: other replies']);
    expect(namesOf([CALL], [{ ...CALL, outcome: 'waits' }])).to.deep.equal(['save: succeeds -> waits']);
  });

  it('finds one more request per call, and ignores an occasional one', () => {
    expect(namesOf(withRequests(1, 3, 1), withRequests(2, 2, 2))).to.deep.equal(['save: more requests']);
    expect(namesOf(withRequests(1, 1, 1), withRequests(1, 3, 1))).to.deep.equal([]);
  });

  it('finds an occasional large write, and tolerates a few more bytes', () => {
    const earlier = withBytes(900, 900, 900);
    expect(namesOf(earlier, withBytes(900, 2_000, 900))).to.deep.equal(['save: more logged bytes']);
    expect(namesOf(earlier, withBytes(910, 1_100, 910))).to.deep.equal([]);
  });

  it('accepts lower costs', () => {
    expect(namesOf(withRequests(5), withRequests(1))).to.deep.equal([]);
    expect(namesOf(withBytes(5_000), withBytes(100))).to.deep.equal([]);
  });

  it('reports an intended difference that exceeds its bound', () => {
    const costs = [{ name: 'save: more requests', reason: 'A fix.', costMax: 2 }];
    const linesAt = (requests: number): string[] =>
      mismatches(differencesBetween(withRequests(1), withRequests(requests)), costs);
    expect(linesAt(2)).to.deep.equal([]);
    expect(linesAt(3)).to.deep.equal(['save: more requests (1 per call became 3)']);

    const replies = [{ name: 'save: other replies', reason: 'A fix.', detail: '"+OK" became ":1"' }];
    expect(mismatches(differencesBetween([CALL], [{ ...CALL, replies: ':2' }]), replies)).to.have.length(1);
  });

  it('reports an unlisted difference, and a listed one that does not occur', () => {
    const found = ['listed', 'new'].map((name) => ({ name, detail: '1 became 2' }));
    const intended = ['listed', 'gone'].map((name) => ({ name, reason: 'A fix.', detail: '1 became 2' }));
    expect(mismatches(found, intended)).to.deep.equal([
      'new (1 became 2)',
      'gone (listed as intended, but does not occur)',
    ]);
  });
});
