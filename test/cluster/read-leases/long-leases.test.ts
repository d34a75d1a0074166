import { expect } from 'chai';
import { LongLeases } from '../../../lib/cluster/read-leases/long-leases.ts';
import { GrantedLeases, LEASE_MS } from '../../../lib/cluster/read-leases/step-lease.ts';
import { FakeClock } from '../../support/fake-clock.ts';

describe('a long lease', () => {
  it('is neither admitted nor asked for while its mark is not on the disk', () => {
    const file = { hasLongLeases: false, isSaved: false };
    const leases = new LongLeases(new FakeClock(), file, 5_000);
    expect([leases.admit(1_000), leases.leaseMsMax]).to.deep.equal([false, LEASE_MS]);
    file.isSaved = true;
    expect([leases.admit(1_000), leases.leaseMsMax]).to.deep.equal([true, 2_000]);
  });

  it('is not cut short by a later, shorter grant', async () => {
    const clock = new FakeClock();
    const leases = new GrantedLeases(clock, () => {});
    leases.grant('b', { ask: 1, lsn: 0, leaseMs: 2_000 });
    leases.grant('b', { ask: 2, lsn: 0 });
    await clock.advance(2_000);
    expect(leases.holders).to.deep.equal(['b']);
  });

  it('is waited out only by a holder that has confirmed a grant that is long enough', () => {
    const leases = new GrantedLeases(new FakeClock(), () => {});
    leases.grant('b', { ask: 1, lsn: 0 });
    leases.noteReceived('b', 1);
    leases.grant('b', { ask: 2, lsn: 0, leaseMs: 2_000 });
    expect(leases.isOutwaitedBy('b', 2_000)).to.equal(false);
    leases.noteReceived('b', 2);
    expect(leases.isOutwaitedBy('b', 2_000)).to.equal(true);
  });
});
