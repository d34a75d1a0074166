/** The faults that strike the primary of a cluster with automatic failover. */
import type { ArbitratedCluster } from '../rig/arbitrated-cluster.ts';
import type { Seat } from '../rig/roving-cluster.ts';

export interface PrimaryFault {
  readonly name: string;
  /** True if a replica must take over. Otherwise the primary must go on without its replicas. */
  readonly needsFailover: boolean;
  /** Resolves when the fault is in effect. */
  readonly strike: (primary: Seat) => Promise<void> | void;
  readonly mend: (primary: Seat) => void;
}

/** Clients still reach a primary that is cut off, so it has every chance to acknowledge a write wrongly. */
export function primaryFaults({ cluster, network, arbiterAddress }: ArbitratedCluster): PrimaryFault[] {
  const replicaAddresses = (primary: Seat): string[] =>
    cluster.seats.filter((seat) => seat !== primary).map(addressOf);
  return [
    {
      name: 'killed',
      needsFailover: true,
      strike: (primary) => primary.process.kill(),
      mend: (primary) => cluster.restart(primary),
    },
    {
      name: 'frozen',
      needsFailover: true,
      strike: (primary) => primary.process.freeze(),
      mend: (primary) => primary.process.thaw(),
    },
    {
      name: 'cut off from replicas and arbiter',
      needsFailover: true,
      strike: (primary) => network.cut(addressOf(primary), [...replicaAddresses(primary), arbiterAddress]),
      mend: () => network.mend(),
    },
    {
      name: 'cut off from replicas',
      needsFailover: false,
      strike: (primary) => network.cut(addressOf(primary), replicaAddresses(primary)),
      mend: () => network.mend(),
    },
  ];
}

export function addressOf(seat: Seat): string {
  return new URL(seat.url).hostname;
}
