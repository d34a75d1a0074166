import { expect } from 'chai';
import { Broadcast } from '../../../lib/base/async/broadcast.ts';
import { LeasedReads, type LeasedReadsOptions } from '../../../lib/cluster/read-leases/leased-reads.ts';
import { RealClock } from '../../../lib/env/time/real-clock.ts';

describe('a read that waits for a replica on the primary', () => {
  it('stays in doubt if the wait ends because the primary is out of step for a moment', async () => {
    const leases = { minAppliedLsn: 1, isFollowed: true };
    const step = new LeasedReads({
      node: { environment: { clock: new RealClock() } },
      role: { state: 'primary' },
      generation: { engine: { visibleLsn: 2 }, downstream: { leases } },
      upstream: {},
      keepsStep: () => true,
      minAppliedChanges: new Broadcast(),
    } as unknown as LeasedReadsOptions);
    const waiting = step.untilEverywhere(2, 'key');
    leases.isFollowed = false;
    step.minAppliedChanges.fire();
    expect(await waiting).to.equal('alone');
  });
});
