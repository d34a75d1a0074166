/**
 * Redis clients write through two gateways to a pair with an arbiter:
 *
 *   load → a fault strikes → it ends → the pair heals → every client writes again → judge
 *
 * Each round judges the keys of all rounds so far, because an abandoned write may land at any later time.
 */
import { appendFileSync, createWriteStream } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import { Redis } from 'ioredis';

import { spawnGateway } from '../../redis/gateway-process.ts';
import { startArbitratedCluster, untilHealed } from '../rig/arbitrated-cluster.ts';
import type { Finding } from '../checks/history-check.ts';
import type { RovingCluster } from '../rig/roving-cluster.ts';
import type { RoundProgress, Row, RowContext, RowResult } from '../runner/row.ts';
import type { Workbench } from '../rig/workbench.ts';
import { GATEWAY_TIMEOUT_MS, type TimedFault, gatewayFaults } from './faults.ts';
import { type Outcome, type Write, checkKey } from './key-check.ts';
import { RedisLoad } from './redis-load.ts';

const KEYS_PER_READ = 500;

export const gateway: Row = {
  name: 'gateway',
  summary: 'Redis clients wait, or hang up and send again, while nodes are killed, frozen or cut off',
  requirements: ['root', 'ip', 'nft', 'etcd'],
  rounds: { full: 48, short: 2 },
  isOneCluster: true,
  run: runCampaign,
};

async function runCampaign(context: RowContext): Promise<RowResult> {
  const { workbench, random } = context;
  const rig = await startArbitratedCluster(context, 2);
  const ports = await Promise.all(['one', 'two'].map((name) => startGateway(name, rig.cluster, workbench)));
  const faults = gatewayFaults(rig);
  const writes: Write[] = [];
  let findings: readonly Finding[] = [];
  let round = 0;
  while (round < context.rounds && findings.length === 0) {
    round += 1;
    using load = new RedisLoad(ports, round, random);
    await load.untilProgress();
    await strikeAndMend(faults[(round - 1) % faults.length]!, rig.cluster, workbench);
    await load.untilProgress();
    await load.stop();
    if (countOf(load.writes, 'abandoned') === 0) throw new Error(`round ${round}: no client hung up`);
    writes.push(...load.writes);
    // No later round would find the late writes of the last one.
    if (round === context.rounds) await sleep(GATEWAY_TIMEOUT_MS);
    findings = [...(await checkKeys(ports[round % ports.length]!, writes)), ...load.findings];
    context.onRound({ round, ...totalsOf(load.writes) });
  }
  const notes = [`clients hung up on ${countOf(writes, 'abandoned')} of the unknown writes`];
  return { rounds: round, ...totalsOf(writes), findings, notes };
}

/** Returns the gateway's port. Its log lies beside those of the nodes. */
async function startGateway(name: string, cluster: RovingCluster, workbench: Workbench): Promise<number> {
  const { port, server } = await spawnGateway(cluster.seats, '--timeout', `${GATEWAY_TIMEOUT_MS}ms`);
  workbench.addProcess(server.child);
  const log = createWriteStream(workbench.path(`gateway-${name}.log`));
  server.child.stdout!.pipe(log, { end: false });
  server.child.stderr!.pipe(log, { end: false });
  void server.exited.then(() => log.end());
  return port;
}

async function strikeAndMend(fault: TimedFault, cluster: RovingCluster, workbench: Workbench): Promise<void> {
  const primary = await untilHealed(cluster);
  await fault.strike(primary);
  const line = `${new Date().toISOString()} ${primary.name} is ${fault.name} for ${fault.durationMs} ms\n`;
  appendFileSync(workbench.path('faults.log'), line);
  await sleep(fault.durationMs);
  fault.mend(primary);
  await untilHealed(cluster);
}

async function checkKeys(port: number, writes: readonly Write[]): Promise<Finding[]> {
  const writesByKey = Map.groupBy(writes, ({ command }) => command[1]);
  const keys = [...writesByKey.keys()];
  const values: (string | null)[] = [];
  const redis = new Redis(port, '127.0.0.1');
  try {
    for (let start = 0; start < keys.length; start += KEYS_PER_READ) {
      values.push(...(await redis.mget(keys.slice(start, start + KEYS_PER_READ))));
    }
  } finally {
    redis.disconnect();
  }
  return keys.flatMap((key, index) => checkKey(key, values[index] ?? null, writesByKey.get(key)!) ?? []);
}

function totalsOf(writes: readonly Write[]): Omit<RoundProgress, 'round'> {
  return {
    acknowledged: countOf(writes, 'acknowledged'),
    refused: countOf(writes, 'refused'),
    unknown: countOf(writes, 'unknown') + countOf(writes, 'abandoned'),
  };
}

function countOf(writes: readonly Write[], outcome: Outcome): number {
  return writes.filter((write) => write.outcome === outcome).length;
}
