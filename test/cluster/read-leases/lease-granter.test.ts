import { expect } from 'chai';
import {
  LeaseGranter,
  type LeaseGranterOptions,
  type LeaseStream,
} from '../../../lib/cluster/read-leases/lease-granter.ts';
import { ReplicaLink } from '../../../lib/cluster/read-leases/lease-length.ts';
import { FakeClock } from '../../support/fake-clock.ts';

const EPOCH_FIRST_LSN = 8;

/** Returns the granter of a new primary, whose one holder has confirmed a grant and this much of the log. */
function granterWithHolderAt(appliedLsn: number): LeaseGranter {
  const holder = { nodeId: 'b', epochId: 'e', appliedLsn, durableLsn: appliedLsn, isReady: true };
  const pace = { allows: () => true, noteGrant: () => {} };
  const stream = { readerPace: pace, holderPace: pace, link: new ReplicaLink(), wake: () => {} };
  const granter = new LeaseGranter({
    wal: { end: { lsn: EPOCH_FIRST_LSN }, history: { current: { firstLsn: EPOCH_FIRST_LSN } } },
    clock: new FakeClock(),
    members: { all: [] },
    membership: { others: [holder], confirmedMembers: [holder] },
    followers: new Map([['b', holder]]),
    streams: () => [],
    keepsStep: () => true,
    isPrimary: () => true,
    onConfirmed: () => {},
    fence: () => ({ ids: ['b'], assertRule: (_: string, holds: boolean) => expect(holds).to.equal(true) }),
  } as unknown as LeaseGranterOptions);
  for (const fields of [{ leaseRequest: 1 }, { receivedGrant: 1 }]) {
    granter.noteConfirmation('b', stream as unknown as LeaseStream, { ...holder, ...fields });
  }
  return granter;
}

describe('a new primary with an arbiter', () => {
  it('answers for no earlier write, and archives none, while a holder lacks the new epoch', () => {
    const { isFollowed, minAppliedLsn, holdersLsn } = granterWithHolderAt(EPOCH_FIRST_LSN - 1);
    expect([isFollowed, minAppliedLsn, holdersLsn]).to.deep.equal([true, -1, -1]);
  });

  it('needs no write of its own epoch to answer for earlier ones', () => {
    expect(granterWithHolderAt(EPOCH_FIRST_LSN).minAppliedLsn).to.equal(EPOCH_FIRST_LSN);
  });
});
