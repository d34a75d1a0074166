/** A cluster with automatic failover. Each node and a real etcd run in a network namespace of their own. */
import { EtcdServer } from '../../../support/etcd-server.ts';
import { type Machine, RoutedNetwork } from './routed-network.ts';
import { RovingCluster, type Seat } from './roving-cluster.ts';
import type { RowContext } from '../runner/row.ts';
import { within } from './within.ts';

const HEALED_TIMEOUT_MS = 60_000;
const POLL_INTERVAL_MS = 100;

export interface ArbitratedCluster {
  readonly cluster: RovingCluster;
  readonly network: RoutedNetwork;
  readonly arbiterAddress: string;
}

export async function startArbitratedCluster(
  context: RowContext,
  nodeCount: number,
  { hasDisks = false } = {},
): Promise<ArbitratedCluster> {
  const { workbench, random, nodeEnvironment } = context;
  const network = await RoutedNetwork.open(workbench, random);
  const machines: Machine[] = [];
  while (machines.length < nodeCount) machines.push(await network.addMachine());
  const { address: arbiterAddress, launcher } = await network.addMachine();
  const etcd = await EtcdServer.start({
    host: arbiterAddress,
    launcher,
    directory: workbench.path('etcd'),
    onSpawn: (child) => workbench.addProcess(child),
  });
  const cluster = await RovingCluster.start({
    workbench,
    nodeEnvironment: {
      ...nodeEnvironment,
      SHIPLOG_ACK_DEFAULT: 'step',
      SHIPLOG_ARBITER: etcd.arbiterUrl(),
    },
    hasLinks: false,
    hasDisks,
    machines,
  });
  return { cluster, network, arbiterAddress };
}

/**
 * Resolves with the primary once it reports that a failover is possible, its record lists all nodes as
 * holders, and the other nodes follow it.
 * @throws Error with the nodes' statuses if that takes too long.
 */
export async function untilHealed({ seats }: RovingCluster): Promise<Seat> {
  let primary: Seat | undefined;
  const isHealed = await within(
    HEALED_TIMEOUT_MS,
    async () => {
      const statuses = await Promise.all(seats.map(({ process }) => process.status().catch(() => undefined)));
      const index = statuses.findIndex((status) => status?.state === 'primary');
      primary = seats[index];
      const failover = statuses[index]?.failover;
      return (
        statuses.filter((status) => status?.state === 'following').length === seats.length - 1 &&
        statuses.every((status) => status?.failover?.isPossible === true) &&
        failover?.record?.holders.length === seats.length
      );
    },
    POLL_INTERVAL_MS,
  );
  if (isHealed) return primary!;
  throw new Error(`not all nodes were holders within ${HEALED_TIMEOUT_MS} ms: ${await describeSeats(seats)}`);
}

export async function describeSeats(seats: readonly Seat[]): Promise<string> {
  const lines = seats.map(({ name, process }) =>
    process.status().then(
      ({ state, failover }) => `${name} is ${state}, ${JSON.stringify(failover)}`,
      (error: Error) => `${name} does not answer: ${error.message}`,
    ),
  );
  return (await Promise.all(lines)).join('; ');
}
