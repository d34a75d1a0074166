/**
 * Measures a primary that real nodes follow, directly or through other replicas. All nodes share this
 * machine's cores and disk. So the primary's processor time carries over to a real cluster, while latency
 * and lag include the time in which followers wait for each other.
 */
import { HttpProtocol } from '../../../lib/cli/bench/http-protocol.ts';
import { LagProbe } from '../../../lib/cli/bench/lag-probe.ts';
import type { LatencyFigures } from '../../../lib/cli/bench/latency-histogram.ts';
import { LoadGenerator } from '../../../lib/cli/bench/load-generator.ts';
import { mixedWorkload } from '../../../lib/cli/bench/workload.ts';
import { realRawConnect } from '../../../lib/env/network/real-raw-connection.ts';
import { RealRandom } from '../../../lib/env/real-random.ts';
import { RealClock } from '../../../lib/env/time/real-clock.ts';
import { ms, table, whole, withRange } from '../markdown.ts';
import { cpuSeconds } from '../process-figures.ts';
import { median } from '../statistics.ts';
import { statusOf, visibleLsn } from './node-status.ts';
import { type Rig, type RunningNode, until } from './rig.ts';
import type { RowReport, RowsOptions } from './row.ts';

/** The load is this share of `writesPerS`, because every follower applies every write on the same cores. */
const RATE_SHARE = 0.02;
const POLL_MS = 50;
const ROUNDS_WANTED = 3;
const SECONDS_WANTED = 2;

interface FollowedRound {
  readonly writesPerS: number;
  readonly writeMs: LatencyFigures;
  /** The lag of the last follower. */
  readonly lagMs: LatencyFigures;
  /** The primary's processor time, as a share of one core. */
  readonly primaryShare: number;
  /** The processor time of all followers together, as a share of one core. */
  readonly followersShare: number;
  /** The number of followers that are in step when the load ends. */
  readonly inStepCount: number;
}

export interface FollowedFigures {
  /** Says how the followers are arranged. */
  readonly shape: string;
  readonly rounds: readonly FollowedRound[];
}

/** Starts a node with the ack level of a production cluster. Without `upstream`, it is a primary. */
export function startNode(rig: Rig, upstream?: RunningNode): Promise<RunningNode> {
  return rig.serve({
    dataDirectory: rig.newPath('node'),
    core: null,
    flags: ['--ack-default', 'step', ...(upstream === undefined ? [] : ['--follow', upstream.url])],
  });
}

/** Starts `count` nodes that follow `upstream`. */
export function startFollowers(rig: Rig, upstream: RunningNode, count: number): Promise<RunningNode[]> {
  return Promise.all(Array.from({ length: count }, () => startNode(rig, upstream)));
}

/** @throws Error if a request fails, or if a follower does not get every write. */
export function measureFollowed(
  rig: Rig,
  primary: RunningNode,
  followers: readonly RunningNode[],
): Promise<readonly FollowedRound[]> {
  return rig.rounds(async (_count, onStep) => {
    onStep(`set with ${followers.length} followers`);
    const round = await writeAndProbe(primary, followers, rig.options);
    const lsn = await visibleLsn(primary.url);
    for (const { url } of followers) {
      await until(async () => (await visibleLsn(url)) >= lsn, POLL_MS, `${url} lacks writes`);
    }
    return round;
  });
}

async function writeAndProbe(
  primary: RunningNode,
  followers: readonly RunningNode[],
  { connections, keys, seconds, valueBytes, writesPerS }: RowsOptions,
): Promise<FollowedRound> {
  const clock = new RealClock();
  const target = { clock, connect: realRawConnect(clock), url: primary.url };
  const generator = new LoadGenerator({
    ...target,
    protocol: new HttpProtocol({ url: primary.url, valueBytes }),
    workload: mixedWorkload(new RealRandom(), 0, keys),
    plan: { connections, pipeline: 1, durationMs: seconds * 1_000, requestsPerS: writesPerS * RATE_SHARE },
    spinMs: 0,
  });
  const loadEnded = new AbortController();
  const firstLag = Promise.withResolvers<void>();
  const onLag = (): void => firstLag.resolve();
  const probe = new LagProbe({ ...target, replicaUrl: followers.at(-1)!.url, index: 0, onLag });
  const probing = probe.run(loadEnded.signal);

  const primaryBeforeS = cpuSecondsOf([primary]);
  const followersBeforeS = cpuSecondsOf(followers);
  const load = await generator.run();
  const primaryS = cpuSecondsOf([primary]) - primaryBeforeS;
  const followersS = cpuSecondsOf(followers) - followersBeforeS;
  const statuses = await Promise.all(followers.map(({ url }) => statusOf(url)));
  // On a busy machine, a short load can be over before the first sample.
  await Promise.race([firstLag.promise, probing]);
  loadEnded.abort();

  const { lagMs, error } = await probing;
  if (load.failed > 0 || load.writes.latencyMs === null) {
    throw new Error(`${load.answered} writes were answered, these failed: ${JSON.stringify(load.errors)}`);
  }
  if (error !== null || lagMs === null) throw new Error(`the lag can't be measured: ${error ?? 'no sample'}`);
  const elapsedS = load.elapsedMs / 1_000;
  return {
    writesPerS: load.requestsPerS,
    writeMs: load.writes.latencyMs,
    lagMs,
    primaryShare: primaryS / elapsedS,
    followersShare: followersS / elapsedS,
    inStepCount: statuses.filter(({ inStep }) => inStep).length,
  };
}

function cpuSecondsOf(nodes: readonly RunningNode[]): number {
  return nodes.reduce((sum, { process }) => sum + cpuSeconds(process.pid), 0);
}

export function renderFollowed(figures: readonly FollowedFigures[], options: RowsOptions): RowReport {
  const method = [
    `SET at ${whole(options.writesPerS * RATE_SHARE)}/s on ${options.connections} connections, with ` +
      '`ackDefault: "step"`. A probe adds up to 100 writes/s, and reads each on the last follower: that is the lag.',
    'All nodes and the generator share the cores and one disk. Processor time is given as a share of one core.',
  ];
  const head = [
    'followers',
    'writes/s',
    'write p50',
    'write p99',
    'lag p50',
    'lag p99',
    'in step',
    'primary',
    'all followers',
  ];
  return {
    findings: figures.map(({ shape, rounds }) => ({
      what: `primary with ${shape}`,
      measured: `${withRange(rounds.map(({ primaryShare }) => primaryShare))} cores`,
      atLeast: null,
      aim: null,
    })),
    conditions: {
      text:
        `Medians of ${options.runs} rounds of ${options.seconds} s, after one to warm up. ` +
        `Values of ${options.valueBytes} bytes`,
      isShort: options.runs < ROUNDS_WANTED || options.seconds < SECONDS_WANTED,
    },
    text: [...method, '', ...table(head, figures.map(cellsOf))].join('\n'),
  };
}

function cellsOf({ shape, rounds }: FollowedFigures): readonly string[] {
  const of = (figure: (round: FollowedRound) => number): number => median(rounds.map(figure));
  return [
    shape,
    whole(of(({ writesPerS }) => writesPerS)),
    ms(of(({ writeMs }) => writeMs.p50)),
    ms(of(({ writeMs }) => writeMs.p99)),
    ms(of(({ lagMs }) => lagMs.p50)),
    ms(of(({ lagMs }) => lagMs.p99)),
    whole(of(({ inStepCount }) => inStepCount)),
    `${whole(100 * of(({ primaryShare }) => primaryShare))} %`,
    `${whole(100 * of(({ followersShare }) => followersShare))} %`,
  ];
}
