import type { ArbitratedCluster } from '../rig/arbitrated-cluster.ts';
import { cutPower } from '../faults/power.ts';
import { type PrimaryFault, addressOf, primaryFaults } from '../faults/primary-faults.ts';
import type { Turns } from './site/turns.ts';

export const GATEWAY_TIMEOUT_MS = 4_000;
/** A short fault is long enough for a takeover. A long one also outlasts the gateways' timeout. */
const DURATIONS_MS = [3_000, GATEWAY_TIMEOUT_MS + 2_000];

/** Only a run that reaches this round needs a disk for each node. */
export const POWER_CUT_ROUND = 3;

export interface Fault extends PrimaryFault {
  /** True if the fault gives no writer a reason to hang up. */
  readonly sparesWriters?: true;
}

export interface TimedFault extends Fault {
  readonly durationMs: number;
}

/** Returns each fault with each duration. The first two, which CI runs, are a failover and an outage. */
export function gatewayFaults(
  rig: ArbitratedCluster,
  moreFaults: readonly Fault[],
  diskTurns: Turns,
): TimedFault[] {
  const { cluster, network } = rig;
  const outage: PrimaryFault = {
    name: 'frozen with its replica',
    needsFailover: false,
    async strike() {
      for (const seat of cluster.seats) await seat.process.freeze();
    },
    mend() {
      for (const seat of cluster.seats) seat.process.thaw();
    },
  };
  // After this cut, TCP delivers old requests to a node that is still the primary.
  const cut: PrimaryFault = {
    name: 'cut off from the gateways',
    needsFailover: false,
    strike: (primary) => network.cut(addressOf(primary), [network.clientAddress]),
    mend: () => network.mend(),
  };
  const powerCut: PrimaryFault = {
    name: 'without power',
    needsFailover: true,
    strike: ({ process, disk }) =>
      diskTurns.take(async () => {
        await process.freeze();
        await cutPower([disk!]);
        await process.kill();
        await disk!.mountAgain();
      }),
    mend: (primary) => cluster.restart(primary),
  };
  const [killed, frozen, ...cutsFromPeers] = primaryFaults(rig);
  const faults = [frozen!, outage, powerCut, killed!, cut, ...cutsFromPeers, ...moreFaults];
  return DURATIONS_MS.flatMap((_, lap) =>
    faults.map((fault, index) => ({
      ...fault,
      durationMs: DURATIONS_MS[(lap + index) % DURATIONS_MS.length]!,
    })),
  );
}
