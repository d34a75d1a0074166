/** Keeps a restore from taking the place of a cluster that still runs. */
import type { Arbiter } from '../../arbiter/arbiter.ts';
import { ShiplogError } from '../../base/errors.ts';
import type { Environment } from '../../env/environment.ts';
import { SILENT_LOGGER } from '../../env/observe/logger.ts';
import { randomId } from '../../env/random.ts';
import { sleep } from '../../env/time/clock.ts';
import { askPeers } from './peer-search.ts';
import type { ClusterOptions } from '../../cluster/cluster-options.ts';
import { ArbiterCalls } from '../../cluster/record/arbiter-calls.ts';
import type { LeaderRecord } from '../../cluster/record/leader-record.ts';
import { type Challenge, ProbeEntry, type ProbeMessage } from '../../cluster/record/probe-entry.ts';
import { READ_INTERVAL_MS, objectionWindowMs } from '../../cluster/auto-failover/proof/challenger.ts';

const CHALLENGES_MAX = 3;

interface ChallengeOptions {
  readonly arbiter: Arbiter;
  readonly environment: Environment;
  readonly stopping: AbortSignal;
}

/** @throws ShiplogError `bad-config` if the cluster answers a challenge; the arbiter's errors. */
export async function refuseIfObjecting(clusterId: string, options: ChallengeOptions): Promise<void> {
  const sign = await challengeCluster(clusterId, options);
  if (sign !== undefined) throw stillRuns(clusterId, sign);
}

/**
 * Posts a challenge with an empty log, to which the primary and every holder object. That needs no route to them.
 * @returns what shows that the cluster lives, or undefined if nothing does.
 * @throws the arbiter's errors.
 */
export async function challengeCluster(
  clusterId: string,
  options: ChallengeOptions,
): Promise<string | undefined> {
  const { arbiter, environment, stopping } = options;
  const probe = new ProbeEntry({
    arbiter,
    environment,
    calls: new ArbiterCalls(environment.clock, stopping),
  });
  for (let attempt = 0; attempt < CHALLENGES_MAX; attempt += 1) {
    const nonce = randomId(environment.random);
    const challenge: Challenge = {
      kind: 'challenge',
      nonce,
      clusterId,
      name: 'restore',
      epochNumber: 0,
      endLsn: 0,
    };
    const message = await postAndWatch(probe, challenge, environment);
    if (message?.nonce !== nonce) continue;
    if (message.kind === 'challenge') return undefined;
    return 'one of its nodes answers through the arbiter';
  }
  return 'a node keeps writing to the arbiter';
}

/**
 * Asks the addresses in the leader record. That also finds nodes that can't reach the arbiter.
 * @throws ShiplogError `bad-config` if the cluster lives.
 */
export async function refuseIfAnswering(
  { clusterId, urls }: LeaderRecord,
  node: ClusterOptions,
): Promise<void> {
  const others = urls.filter((url) => url !== node.advertiseUrl);
  const answers = await askPeers(others, { ...node.environment, logger: SILENT_LOGGER });
  const living = answers.find((answer) => answer.clusterId === clusterId || answer.hasOtherCredentials);
  if (living !== undefined) throw stillRuns(clusterId, `its address ${living.url} answers`);
}

/** Returns what has replaced the challenge, or the challenge itself once all nodes have had time to object. */
async function postAndWatch(
  probe: ProbeEntry,
  challenge: Challenge,
  { clock }: Environment,
): Promise<ProbeMessage | undefined> {
  const entry = await probe.read();
  const sentMs = clock.monotonicMs();
  if (!(await probe.replace(entry, challenge))) return undefined;
  const postedMs = clock.monotonicMs();
  let slowestCallMs = postedMs - sentMs;
  for (;;) {
    await sleep(clock, READ_INTERVAL_MS);
    const askedMs = clock.monotonicMs();
    const { message } = await probe.read();
    slowestCallMs = Math.max(slowestCallMs, clock.monotonicMs() - askedMs);
    const isLastRead = askedMs >= postedMs + objectionWindowMs(slowestCallMs);
    if (isLastRead || message?.kind !== 'challenge' || message.nonce !== challenge.nonce) return message;
  }
}

function stillRuns(clusterId: string, sign: string): ShiplogError {
  return new ShiplogError(
    'bad-config',
    `cluster ${clusterId} still runs, so nothing is restored: ${sign}. ` +
      'A node that has survived may have more than the archive: see `shiplog status`. ' +
      'To restore all the same, stop all its nodes first',
  );
}
