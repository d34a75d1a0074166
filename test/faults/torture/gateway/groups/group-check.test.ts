import { expect } from 'chai';

import { type Ack, type Delivery, type GroupContent, type GroupHistory, checkGroup } from './group-check.ts';

const ENTRY = { id: '1-0', job: 'a' };
const READ: Delivery = { ...ENTRY, isClaim: false, sentMs: 1 };
const ACK: Ack = { id: '1-0', outcome: 'acknowledged', answeredMs: 5 };
const OPEN = { openIds: new Set(['1-0']) };
const UNTOUCHED = { deliveries: [], acks: [] };

/** By default, one job was added, read and acknowledged. */
function kindsOf(history: Partial<GroupHistory>, content: Partial<GroupContent> = {}): string[] {
  const findings = checkGroup(
    { key: 's', adds: [{ job: 'a', outcome: 'acknowledged' }], deliveries: [READ], acks: [ACK], ...history },
    { entries: [ENTRY], openIds: new Set(), ...content },
  );
  return findings.map(({ kind }) => kind);
}

describe('the judge of a consumer group', () => {
  it('accepts a claim that was sent before the answer of an XACK', () => {
    expect(kindsOf({ deliveries: [READ, { ...READ, isClaim: true, sentMs: 4 }] })).to.deep.equal([]);
  });

  it('finds a delivery after the answer of an XACK', () => {
    expect(kindsOf({ deliveries: [READ, { ...READ, isClaim: true, sentMs: 6 }] })).to.deep.equal(['stale']);
  });

  it('finds an entry that was new twice', () => {
    expect(kindsOf({ deliveries: [READ, READ] })).to.deep.equal(['stale']);
  });

  it('finds an entry that is open after the answer of its XACK', () => {
    expect(kindsOf({}, OPEN)).to.deep.equal(['stale']);
  });

  it('accepts either end of an XACK with an unknown outcome', () => {
    const acks = [{ ...ACK, outcome: 'unknown' } as const];
    expect(kindsOf({ acks })).to.deep.equal([]);
    expect(kindsOf({ acks, deliveries: [READ, { ...READ, isClaim: true, sentMs: 6 }] }, OPEN)).to.deep.equal(
      [],
    );
  });

  it('finds an entry that has left the group without an XACK', () => {
    expect(kindsOf(UNTOUCHED)).to.deep.equal(['lost']);
    expect(kindsOf({ acks: [{ ...ACK, outcome: 'refused' }] })).to.deep.equal(['lost']);
    expect(kindsOf(UNTOUCHED, OPEN)).to.deep.equal([]);
  });

  it('finds a missing entry if its XADD was answered, or if it was delivered', () => {
    const adds = [{ job: 'a', outcome: 'unknown' } as const];
    expect(kindsOf(UNTOUCHED, { entries: [] })).to.deep.equal(['lost']);
    expect(kindsOf({ adds }, { entries: [] })).to.deep.equal(['lost']);
    expect(kindsOf({ adds, ...UNTOUCHED }, { entries: [] })).to.deep.equal([]);
  });

  it('finds a job that was refused, or added twice', () => {
    expect(kindsOf({ adds: [{ job: 'a', outcome: 'refused' }] })).to.deep.equal(['phantom']);
    const twice = { entries: [ENTRY, { id: '2-0', job: 'a' }], openIds: new Set(['2-0']) };
    expect(kindsOf({}, twice)).to.deep.equal(['phantom']);
  });
});
