/**
 * Automatic failover against a real etcd, with each node and etcd in a network namespace of its own:
 *
 *   load → a fault strikes the primary → writes are back → the fault ends → all nodes are holders → judge
 *
 * A holder is a node that the record in etcd lists as having every acknowledged write. No command is sent to
 * any node: the cluster has to elect a primary and take the old one back by itself.
 */
import { startArbitratedCluster } from '../rig/arbitrated-cluster.ts';
import { ClientProgram } from '../clients/client-program.ts';
import { FailoverRounds } from '../runner/failover-rounds.ts';
import { checkLockRaces } from '../checks/lock-check.ts';
import { primaryFaults } from '../faults/primary-faults.ts';
import { runRovingCampaign } from '../runner/roving-campaign.ts';
import type { Row, RowContext, RowResult } from '../runner/row.ts';
import { SureReads } from '../clients/sure-reads.ts';

export const autoFailoverPair: Row = {
  name: 'auto-failover-2',
  summary: 'the primary of two nodes is killed, frozen or cut off, and the cluster heals by itself with etcd',
  requirements: ['root', 'ip', 'nft', 'etcd'],
  rounds: { full: 52, release: 8, short: 3 },
  judgesTime: true,
  isOneCluster: true,
  run: (context) => runAutoFailover(context, 2),
};

export const autoFailoverTrio: Row = {
  ...autoFailoverPair,
  name: 'auto-failover-3',
  summary: 'the same with three nodes',
  rounds: { full: 48, release: 8, short: 0 },
  run: (context) => runAutoFailover(context, 3),
};

async function runAutoFailover(context: RowContext, nodeCount: number): Promise<RowResult> {
  const { cluster, network, arbiterAddress } = await startArbitratedCluster(context, nodeCount);
  const program = new ClientProgram(cluster.urls);
  const faults = primaryFaults({ cluster, network, arbiterAddress });
  const rounds = new FailoverRounds({ context, cluster, faults, program });
  return runRovingCampaign(context, cluster, {
    ack: 'step',
    mayBeSetAside: false,
    unrecordedKeys: ClientProgram.keys,
    disturb: (round) => rounds.disturb(round),
    sureReads: new SureReads(context.random.fork()),
    judge: (round, _judged, history) => [...checkLockRaces(history.writesIn(round)), ...program.findings],
    notes: ({ setAside }) => [...rounds.notes, `${setAside} writes were found in salvage files`],
  });
}
