import { formatPosition } from '../../../../lib/protocol/position.ts';
import { freePort } from '../../../support/free-port.ts';
import { untilHealed } from '../rig/arbitrated-cluster.ts';
import { startEarlyPair } from '../early/early-pair.ts';
import type { NodeProcess } from '../../../support/node-process.ts';
import { spawnNode } from '../rig/spawn-node.ts';
import { type Row, type RowContext, type RowResult, sumOf } from '../runner/row.ts';
import {
  type AnsweredWrite,
  Strace,
  callsConcerning,
  checkSyncOrder,
  countStreamedEarly,
  parseTrace,
} from '../rig/strace.ts';
import { WriteClient } from '../clients/write-client.ts';

const CONNECTIONS = 16;
const WRITES_PER_CONNECTION = 25;

/** No fault at all: it watches what the other rows can only conclude from. */
export const syncOrder: Row = {
  name: 'sync-order',
  summary: 'under strace, every 200 leaves after the sync of its write, and on a pair after both syncs',
  requirements: ['strace', 'root'],
  rounds: { full: 20, release: 4, short: 1 },
  isOneCluster: true,
  run: async (context) => {
    const pairRounds = Math.floor(context.rounds / 2);
    const alone = await watchSingleNode({ ...context, rounds: context.rounds - pairRounds });
    if (pairRounds === 0 || alone.findings.length > 0) return alone;
    return sumOf([alone, await watchPair({ ...context, rounds: pairRounds })]);
  },
};

async function watchSingleNode(context: RowContext): Promise<RowResult> {
  const node = spawnNode({
    workbench: context.workbench,
    environment: context.nodeEnvironment,
    name: 'primary',
    dataDirectory: context.workbench.path('primary'),
    port: await freePort(),
  });
  await node.ready();
  const result = await watch(context, node);
  await node.stop();
  return result;
}

async function watchPair(context: RowContext): Promise<RowResult> {
  const cluster = await startEarlyPair(context, { hasDisks: false });
  await untilHealed(cluster);
  const settled = await cluster.settled();
  const result = await watch(
    context,
    settled.primary.process,
    settled.replicas.map(({ process }) => process),
  );
  await cluster.stop(settled);
  return result;
}

async function watch(
  { rounds, workbench, onRound }: RowContext,
  primary: NodeProcess,
  replicas: readonly NodeProcess[] = [],
): Promise<RowResult> {
  const nodes = [primary, ...replicas];
  let streamedEarly = 0;
  let acknowledged = 0;
  let logSyncs = 0;
  for (let round = 1; round <= rounds; round += 1) {
    const strace = await Strace.attach(
      nodes.map(({ pid }) => pid),
      workbench,
    );
    const writes = await writeFromManyConnections(primary.url, round);
    const calls = parseTrace(await strace.detach());
    const primaryCalls = callsConcerning(calls, primary.dataDirectory);
    const order = checkSyncOrder(primaryCalls, writes);
    const replicaFindings = replicas
      .flatMap(({ dataDirectory }) => checkSyncOrder(callsConcerning(calls, dataDirectory), writes).findings)
      .map((finding) => ({ ...finding, detail: `on the replica: ${finding.detail}` }));
    const findings = [...order.findings, ...replicaFindings];
    streamedEarly += countStreamedEarly(primaryCalls, writes);
    acknowledged += writes.length;
    logSyncs += order.logSyncs;
    onRound({ round, acknowledged: writes.length, refused: 0, unknown: 0 });
    if (findings.length > 0) {
      return { rounds: round, acknowledged, refused: 0, unknown: 0, findings, notes: [] };
    }
    // One sync for each write would be correct, but no group commit.
    if (order.logSyncs >= writes.length) {
      throw new Error(
        `${order.logSyncs} syncs for ${writes.length} concurrent writes: expected fewer, ` +
          'several writes share one',
      );
    }
  }
  if (replicas.length > 0 && streamedEarly === 0) {
    throw new Error(`none of ${acknowledged} writes was streamed before the primary had synced it`);
  }
  const perSync = (acknowledged / logSyncs).toFixed(1);
  return {
    rounds,
    acknowledged,
    refused: 0,
    unknown: 0,
    findings: [],
    notes: [
      `${logSyncs} syncs for ${acknowledged} writes: ${perSync} writes per sync`,
      ...(replicas.length > 0
        ? [`${streamedEarly} of these writes were streamed before the primary had synced them`]
        : []),
    ],
  };
}

/** @throws Error when a write is not acknowledged, since nothing disturbs this node. */
async function writeFromManyConnections(url: string, round: number): Promise<readonly AnsweredWrite[]> {
  const writes: AnsweredWrite[] = [];
  const writeOn = async (connection: number): Promise<void> => {
    const client = new WriteClient(url, 1);
    for (let count = 0; count < WRITES_PER_CONNECTION; count += 1) {
      // A colon at the end: no key is the beginning of another one.
      const key = `sync-order-${round}-${connection}-${count}:`;
      const { outcome, position } = await client.write(key, `value of ${key}`);
      if (outcome !== 'ok' || position === null) {
        throw new Error(`the write of ${key} is ${outcome}, expected a 200 with its position`);
      }
      writes.push({ key, position: formatPosition(position) });
    }
    client.close();
  };
  await Promise.all(Array.from({ length: CONNECTIONS }, (_, connection) => writeOn(connection)));
  return writes;
}
