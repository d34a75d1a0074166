/** Power cuts of a primary that has streamed a group, while strace holds up its own write of that group. */
import { CallInjection } from '../faults/call-fault.ts';
import { cutPower } from '../faults/power.ts';
import type { Seat } from '../rig/roving-cluster.ts';
import { type EarlyFault, type Target, untilMoreWrites } from './early-campaign.ts';
import { activeSegmentOf, findEarlyGroup, logEndOf } from './early-group.ts';

export const EARLY_CUTS: readonly EarlyFault[] = [
  earlyCut('the primary returns without the replica', 'loses-power', async (target) => {
    await restart(target, target.primary);
    await untilMoreWrites(target.load);
    await restart(target, target.replica);
  }),
  earlyCut('the primary returns at once', 'runs', (target) => restart(target, target.primary)),
  earlyCut('both nodes return', 'loses-power', async (target) => {
    await Promise.all([restart(target, target.primary), restart(target, target.replica)]);
  }),
  earlyCut('the primary returns while the replica is frozen', 'freezes', async (target) => {
    await restart(target, target.primary);
    await untilMoreWrites(target.load);
    target.replica.process.thaw();
  }),
  earlyCut('the replica takes over', 'runs', async (target) => {
    await untilMoreWrites(target.load);
    await restart(target, target.primary);
  }),
];

function earlyCut(
  name: string,
  replicaFate: 'runs' | 'freezes' | 'loses-power',
  repair: (target: Target) => Promise<void>,
): EarlyFault {
  const strike: EarlyFault['strike'] = async (target) => {
    const { primary, replica, workbench } = target;
    const fault = { calls: 'overwrite', effect: 'hang', nth: 1 } as const;
    const injection = await CallInjection.attach(
      primary.process.pid,
      fault,
      [activeSegmentOf(primary)],
      workbench,
    );
    const group = await findEarlyGroup(primary, replica);
    if (group === undefined) {
      await injection.detach();
      return 'missed';
    }
    // The replica stops first. It would remove the group from its log if it saw the stream end.
    if (replicaFate !== 'runs') await replica.process.freeze();
    const victims = replicaFate === 'loses-power' ? [primary, replica] : [primary];
    // The kill comes before strace lets go, so the held write never runs.
    await Promise.all([...victims.map(({ process }) => process.kill()), injection.detach()]);
    await cutPower(victims.map(({ disk }) => disk!));
    for (const { disk } of victims) await disk!.mountAgain();
    const isHit = logEndOf(primary) <= group.afterLsn;
    await repair(target);
    return isHit ? { ...group, mayBeRemoved: replicaFate === 'runs' } : 'missed';
  };
  return { name, strike };
}

function restart({ cluster }: Target, seat: Seat): Promise<void> {
  cluster.restart(seat);
  return seat.process.ready();
}
