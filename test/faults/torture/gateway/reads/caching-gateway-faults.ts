/** The faults that keep a gateway from receiving invalidations, while its clients go on reading. */
import { addressOf } from '../../faults/primary-faults.ts';
import type { ArbitratedCluster } from '../../rig/arbitrated-cluster.ts';
import { within } from '../../rig/within.ts';
import type { Fault } from '../faults.ts';
import { type Gateway, type RemoteGateway, nearCacheFigure } from '../gateways.ts';

/** After an earlier fault, the primary may refuse a lease for 10 s. */
const LEASE_TIMEOUT_MS = 30_000;
const LEASE_POLL_INTERVAL_MS = 100;

export function frozenGateway(gateway: Gateway): Fault {
  return {
    name: `left with gateway ${gateway.name} frozen`,
    needsFailover: false,
    async strike() {
      await untilLease(gateway);
      gateway.server.freeze();
    },
    mend: () => gateway.server.thaw(),
  };
}

export function cutOffGateway(gateway: RemoteGateway, { cluster, network }: ArbitratedCluster): Fault {
  return {
    name: `left with gateway ${gateway.name} cut off from all nodes`,
    needsFailover: false,
    sparesWriters: true,
    async strike() {
      await untilLease(gateway);
      network.cut(gateway.address, cluster.seats.map(addressOf));
    },
    mend: () => network.mend(),
  };
}

async function untilLease(gateway: Gateway): Promise<void> {
  const hasLease = async (): Promise<boolean> => (await nearCacheFigure(gateway, 'lease')) === 1;
  if (await within(LEASE_TIMEOUT_MS, hasLease, LEASE_POLL_INTERVAL_MS)) return;
  throw new Error(`gateway ${gateway.name} got no lease within ${LEASE_TIMEOUT_MS} ms`);
}
