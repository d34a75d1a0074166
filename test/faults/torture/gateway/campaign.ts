/**
 * Redis clients write through two gateways to a pair with an arbiter, beside a whole site and its operator:
 *
 *   load → measure its rates → a fault strikes → it ends → the rates are back → the pair heals → judge
 *
 * Each round judges the keys of all rounds so far, because an abandoned write may land at any later time.
 */
import { appendFileSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import { pathToFileURL } from 'node:url';

import { startArbitratedCluster, untilHealed } from '../rig/arbitrated-cluster.ts';
import type { Finding } from '../checks/history-check.ts';
import { switchOverUnderLoad } from '../clients/promotion.ts';
import type { RoundProgress, RowContext, RowResult } from '../runner/row.ts';
import { within } from '../rig/within.ts';
import { GATEWAY_TIMEOUT_MS, POWER_CUT_ROUND, type TimedFault, gatewayFaults } from './faults.ts';
import { startGateways } from './gateways.ts';
import type { Outcome, Write } from './key-check.ts';
import type { Premises } from './operator/desk.ts';
import { EVICTION_BOUND } from './pages/cache.ts';
import { checkKeys } from './read-back.ts';
import { cutOffGateway, frozenGateway } from './reads/caching-gateway-faults.ts';
import {
  BASELINE_MS,
  RECOVERY_MS_MAX,
  type Recovery,
  checkRecovery,
  describeRecoveries,
  isPending,
  recoveryOf,
  unjudgedGroups,
} from './recovery-check.ts';
import { RedisLoad } from './redis-load.ts';
import { FILLED_BOUND } from './site/fills.ts';
import { Site } from './site/site.ts';
import { Turns } from './site/turns.ts';
import { loadDivisorOf, measureSlowness } from './slowness.ts';
import { writeTokenFiles } from './tokens.ts';

const RECOVERY_POLL_INTERVAL_MS = 200;
/** At the start, all processes compile their code and all clients begin together, which leaves no idle time. */
const WARM_UP_MS = 8_000;

export async function runCampaign(context: RowContext): Promise<RowResult> {
  const { workbench, random } = context;
  const slowness = measureSlowness();
  const tokenFiles = writeTokenFiles(workbench);
  const archiveUrl = pathToFileURL(workbench.path('archive')).href;
  const nodeEnvironment = {
    ...context.nodeEnvironment,
    SHIPLOG_ARCHIVE: archiveUrl,
    SHIPLOG_ARCHIVE_INTERVAL_MS: '1000',
    SHIPLOG_EVICT: `${EVICTION_BOUND},${FILLED_BOUND}`,
    SHIPLOG_TOKEN_FILE: tokenFiles.nodes,
  };
  const hasDisks = context.rounds >= POWER_CUT_ROUND;
  const rig = await startArbitratedCluster({ ...context, nodeEnvironment }, 2, { hasDisks });
  const gateways = await startGateways(rig, workbench, tokenFiles);
  const ports = gateways.current.map(({ port }) => port);
  const premises = {
    cluster: rig.cluster,
    workbench,
    archiveUrl,
    adminTokenFile: tokenFiles.admin,
    turns: new Turns(),
    diskTurns: new Turns(),
    slowness,
  };
  const cachingGatewayFaults = [frozenGateway(gateways.current[0]!), cutOffGateway(gateways.remote, rig)];
  using site = new Site(premises, gateways, cachingGatewayFaults, random.fork());
  const faults = gatewayFaults(rig, site.faults, premises.diskTurns);
  const writes: Write[] = [];
  const recoveries: Recovery[] = [];
  let findings: readonly Finding[] = [];
  let round = 0;
  while (round < context.rounds && findings.length === 0) {
    round += 1;
    using load = new RedisLoad(ports, round, random, premises.slowness);
    if (round === 1) await warmUp(premises);
    const fault = faults[(round - 1) % faults.length]!;
    const roundRecoveries = await disturb(load, fault, premises);
    recoveries.push(...roundRecoveries);
    await load.untilAllVariants();
    await load.stop();
    if (!fault.sparesWriters && countOf(load.writes, 'abandoned') === 0) {
      throw new Error(`round ${round}: no client hung up`);
    }
    writes.push(...load.writes);
    // No later round would find the late writes of the last one.
    if (round === context.rounds) await sleep(GATEWAY_TIMEOUT_MS);
    findings = [
      ...(await checkKeys(ports[round % ports.length]!, writes)),
      ...load.findings,
      ...roundRecoveries.flatMap(
        (recovery) =>
          checkRecovery(recovery, `round ${round}, ${fault.name} for ${fault.durationMs} ms`) ?? [],
      ),
    ];
    context.onRound({ round, ...totalsOf(load.writes) });
  }
  const isThorough = round >= faults.length;
  if (findings.length === 0) await site.finish({ isThorough });
  // The site's findings end no run, so that one faulty feature does not hide the others.
  findings = [...findings, ...site.findings];
  // A busy machine may spoil the few rounds of CI, but a run through all faults must have judged each group.
  const unjudged = unjudgedGroups(recoveries);
  if (findings.length === 0 && isThorough && unjudged.length > 0) {
    throw new Error(
      `these got too few answers before each fault: ${unjudged.join(', ')}; use an idle machine`,
    );
  }
  const notes = [
    `this machine gets ${Math.round(100 / loadDivisorOf(slowness))} % of the full load`,
    `clients hung up on ${countOf(writes, 'abandoned')} of the unknown writes`,
    ...describeRecoveries(recoveries),
    ...site.notes,
  ];
  return { rounds: round, ...totalsOf(writes), findings, notes };
}

/**
 * Lets each node be the primary for half of the warm-up. Otherwise the first round would compare a primary that has
 * compiled its code with one that has not.
 */
async function warmUp({ cluster, turns, adminTokenFile, slowness }: Premises): Promise<void> {
  const halfMs = (loadDivisorOf(slowness) * WARM_UP_MS) / 2;
  await sleep(halfMs);
  await turns.take(async () => {
    const primary = await untilHealed(cluster);
    const replica = cluster.seats.find((seat) => seat !== primary)!;
    await switchOverUnderLoad(replica.url, { ...process.env, SHIPLOG_TOKEN_FILE: adminTokenFile });
  });
  await sleep(halfMs);
}

/** Strikes and mends, and returns how each group of clients recovered. */
async function disturb(
  load: RedisLoad,
  fault: TimedFault,
  { cluster, workbench, turns, slowness }: Premises,
): Promise<Recovery[]> {
  const log = (line: string): void =>
    appendFileSync(workbench.path('faults.log'), `${new Date().toISOString()} ${line}\n`);
  await load.untilProgress(0);
  const { strikeMs, mendMs } = await turns.take(async () => {
    const timeoutsMs = await load.startCrowds();
    log(`the crowds give their first attempts ${timeoutsMs.join(' and ')} ms`);
    await sleep(BASELINE_MS);
    const primary = await untilHealed(cluster);
    const startMs = performance.now();
    load.startRetrying();
    await fault.strike(primary);
    log(`${primary.name} is ${fault.name} for ${fault.durationMs} ms`);
    await sleep(fault.durationMs);
    fault.mend(primary);
    return { strikeMs: startMs, mendMs: performance.now() };
  });

  const measure = (): Recovery[] =>
    [...load.answers].map(([group, answers]) => recoveryOf(group, answers, { strikeMs, mendMs }, slowness));
  await within(RECOVERY_MS_MAX, () => !measure().some(isPending), RECOVERY_POLL_INTERVAL_MS);
  const recoveries = measure();
  for (const recovery of recoveries) log(JSON.stringify(recovery));
  // Without the crowds even a gateway that has collapsed catches up, so that its keys can be judged.
  load.stopCrowds();
  await untilHealed(cluster);
  await load.untilProgress(mendMs);
  return recoveries;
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
