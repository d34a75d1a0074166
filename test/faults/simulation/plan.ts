/**
 * What a seed decides before anything happens: how large the cluster is, how it is configured, and what
 * befalls it.
 */
import type { AckLevel } from '../../../lib/protocol/ack-level.ts';
import type { SeededRandom } from '../../support/seeded-random.ts';
import type { ArchivePlan } from './archive/archive-plan.ts';
import type { DrillName } from './failover/drills.ts';
import { withArbiter } from './failover/failover-plan.ts';

export const FAULTS = [
  'kill',
  'power-cut',
  'crash-at-disk-call',
  'long-outage',
  'clean-restart',
  'isolate',
  'partition',
  'one-way',
  'cut',
  'slow-network',
  'bad-network',
  'freeze',
  'wall-jump',
  'disk-full',
  'write-error',
  'sync-error',
  'slow-disk',
  'unmounted-disk',
  'rolled-back-disk',
  'bit-rot',
] as const;

export type FaultName = (typeof FAULTS)[number];

export const ACTIONS = ['promote', 'promote-two', 'promote-when-dead', 'force', 'forget', 'rejoin'] as const;

/** Only worlds with an arbiter have these faults: see `ArbiterFaults`. */
export type ArbiterFaultName =
  | 'arbiter-away'
  | 'arbiter-slow'
  | 'arbiter-flaky'
  | 'arbiter-wiped'
  | 'arbiter-cut'
  | 'cut-off'
  | 'hung-disk'
  | 'crash-at-swap'
  | 'freeze-at-swap'
  | 'cut-off-at-swap'
  | 'holder-set-back'
  | 'arbiter-full'
  | 'arbiter-url-edited'
  | 'machine-rolled-back'
  | 'cloned'
  | 'stalls'
  | 'slow-syncs'
  | 'no-block-left'
  | 'distant-sites';

/** Only worlds with an arbiter have `pause` and `restore-arbiter`. */
export type ActionName = (typeof ACTIONS)[number] | 'pause' | 'restore-arbiter';

export interface ArbiterPlan {
  readonly failoverAfterMs?: number;
  readonly restartGraceMs?: number;
  /** The number of clients whose reads without a `Shiplog-Step` header are judged. */
  readonly readers?: number;
  /** The number of clients that compete for a lock. */
  readonly lockClients?: number;
  /** If true, a further client makes mistakes and undoes them. */
  readonly undoes?: boolean;
  /** These drills follow when the cluster has come to rest. */
  readonly drills?: readonly DrillName[];
}

export interface SimulationPlan {
  readonly nodeCount: number;
  readonly clientCount: number;
  /**
   * Clients whose keys expire, that list or watch theirs, or that rely on replicas in step, with judges of
   * their own: they have a world to themselves.
   */
  readonly only?: 'expiring' | 'listing' | 'stepping' | 'watching';
  /** If set, all nodes have an arbiter, and the cluster has to recover without an operator. */
  readonly arbiter?: ArbiterPlan;
  /** If set, the nodes archive. What it leaves out is drawn from a random stream of its own. */
  readonly archive?: Partial<ArchivePlan>;
  /** Client operations while faults happen. */
  readonly operations: number;
  /** If set, faults happen for at most this long, even if the clients have operations left. */
  readonly troubleMs?: number;
  /** Client operations before the first fault. */
  readonly calmOperations: number;
  /** Mean time that a client takes between two operations. */
  readonly thinkMs: number;
  readonly keyCount: number;
  readonly valueBytes: number;
  /** If true, every other value that the ordinary clients write is not UTF-8. */
  readonly hasBinaryValues?: boolean;
  /** Of all operations. Writes are half of them, reads the rest. */
  readonly deleteShare: number;
  /**
   * Of writes and deletes: so many are the first operation of a batch. Drawn from a stream of its own: at 0
   * all else is as if there were no batches.
   */
  readonly batchShare: number;
  readonly acks: readonly (readonly [AckLevel, number])[];
  readonly segmentBytes: number;
  readonly checkpointOperations: number;
  readonly checkpointIntervalMs: number;
  readonly retention: {
    readonly bytesMin: number;
    readonly msMin: number;
    readonly bytesMax: number;
    readonly msMax: number;
  };
  readonly networkMs: number;
  readonly diskMs: number;
  readonly shortWrites: number;
  /** From the third node on they follow the second one, which feeds them. */
  readonly hasCascade: boolean;
  /**
   * Nodes that join one after the other while all this happens. They have a stream of chance of their own,
   * too.
   */
  readonly newcomers: number;
  /** So often a machine comes back at another address, and nobody is at the old one any more. */
  readonly moves?: number;
  /** So often a replica is restarted and told to follow another node, which may be a replica, too. */
  readonly redirections?: number;
  /** So often a replica is emptied and takes its own place, and mostly gets its old disk again later. */
  readonly emptyings?: number;
  /** So often a replica is seeded with the files of another node, as they were at an earlier end of that. */
  readonly copies?: number;
  /** Clients that add to counters, beside the others. What they do is drawn from a stream of its own, too. */
  readonly countingClients?: number;
  /** The number of clients that touch large values, beside the others. */
  readonly renewingClients?: number;
  /** The number of gateways with a near cache, at most two. Only a world with an arbiter has them. */
  readonly cachingGateways?: number;
  /** The number of gateways that count on shared keys, at most three. Only a world with an arbiter has them. */
  readonly contendingGateways?: number;
  /** No batch of those gateways may take longer. Only a world without faults can promise that. */
  readonly reservationWaitMsMax?: number;
  /** The gateways let the primary evaluate this share of their transactions. By default, they run all themselves. */
  readonly primaryShare?: number;
  /** If set, two gateways fill a cache under an `async` bound. Only a world without faults never loses a fill. */
  readonly fills?: 'may-be-lost' | 'never-lost';
  /** If true, further clients judge bounded reads and watches. Only a world with an arbiter has them. */
  readonly judgesAge?: boolean;
  /** The share of starts in which each step takes long: see `SlowStarts`. */
  readonly slowStarts?: number;
  /** If true, the first fault is a failover that an idle primary does not notice. */
  readonly hasIdleFailover?: boolean;
  /** Share by which clocks run faster or slower than true time. */
  readonly drift?: number;
  /**
   * Probability that a bit of a log flips on its way while the network is bad, beside all else that happens
   * then.
   */
  readonly flippedLogs: number;
  /** Mean time between two faults. */
  readonly faultMs: number;
  /** At least so many faults, however soon the clients are done. */
  readonly faultsMin: number;
  readonly faults: readonly (readonly [FaultName | ArbiterFaultName, number])[];
  /** Mean time between two things that operators do. */
  readonly actionMs: number;
  readonly actions: readonly (readonly [ActionName, number])[];
}

export type ProfileName = 'default' | 'swarm' | 'calm' | 'failover';

const FAULT_WEIGHTS: Readonly<Record<FaultName, number>> = {
  kill: 8,
  'power-cut': 8,
  'crash-at-disk-call': 12,
  'long-outage': 6,
  'clean-restart': 3,
  isolate: 6,
  partition: 5,
  'one-way': 4,
  cut: 5,
  'slow-network': 3,
  'bad-network': 5,
  freeze: 6,
  'wall-jump': 2,
  'disk-full': 3,
  'write-error': 2,
  'sync-error': 2,
  'slow-disk': 3,
  'unmounted-disk': 1,
  'rolled-back-disk': 1,
  'bit-rot': 1,
};

const ACTION_WEIGHTS: Readonly<Record<(typeof ACTIONS)[number], number>> = {
  promote: 6,
  'promote-two': 2,
  'promote-when-dead': 8,
  force: 2,
  forget: 1,
  rejoin: 3,
};

export function drawPlan(random: SeededRandom, profile: ProfileName, operations: number): SimulationPlan {
  const isTight = random.chance(0.4);
  const plan: SimulationPlan = {
    nodeCount: pickWeighted(random, [
      [2, 3],
      [3, 5],
      [4, 1],
    ]),
    clientCount: 4 + random.below(5),
    operations,
    calmOperations: 20,
    thinkMs: 20 + random.below(80),
    keyCount: 3 + random.below(20),
    valueBytes: random.pick([8, 40, 300]),
    deleteShare: 0.1,
    batchShare: 0.2,
    acks: [
      ['local', 10],
      [1, 4],
      ['all', 3],
      ['memory', 1],
      [2, 1],
    ],
    segmentBytes: random.pick([1024, 2048, 4096, 1 << 20]),
    checkpointOperations: 5 + random.below(60),
    checkpointIntervalMs: 200 + random.below(3000),
    retention: isTight
      ? { bytesMin: 1024, msMin: 0, bytesMax: 2048 + random.below(8192), msMax: 3_600_000 }
      : { bytesMin: 1 << 24, msMin: 0, bytesMax: 1 << 30, msMax: 3_600_000 },
    networkMs: random.pick([0.2, 1, 5]),
    diskMs: random.pick([0.1, 1, 4]),
    shortWrites: random.pick([0, 0, 0.1]),
    hasCascade: random.chance(0.1),
    newcomers: 0,
    flippedLogs: 0,
    faultMs: 300 + random.below(1500),
    faultsMin: 10,
    faults: Object.entries(FAULT_WEIGHTS) as [FaultName, number][],
    actionMs: 500 + random.below(2500),
    actions: Object.entries(ACTION_WEIGHTS) as [ActionName, number][],
  };
  switch (profile) {
    case 'default':
      return plan;
    case 'swarm':
      return swarmed(plan, random);
    case 'calm':
      return { ...plan, faults: [], faultsMin: 0, actions: [['promote', 1]] };
    case 'failover':
      return withArbiter(plan, random);
  }
}

/**
 * Bugs hide where some faults are missing and others abound: each seed takes a subset, with rates of its own.
 */
function swarmed(plan: SimulationPlan, random: SeededRandom): SimulationPlan {
  const some = <Name extends string>(
    weights: readonly (readonly [Name, number])[],
  ): (readonly [Name, number])[] => {
    const chosen = weights
      .filter(() => random.chance(0.4))
      .map(([name, weight]) => [name, weight * random.pick([0.3, 1, 5])] as const);
    return chosen.length > 0 ? chosen : [random.pick(weights)];
  };
  return {
    ...plan,
    faults: some(plan.faults),
    actions: some(plan.actions),
    faultMs: plan.faultMs * random.pick([0.3, 1, 2]),
    actionMs: plan.actionMs * random.pick([0.3, 1, 2]),
  };
}

export function pickWeighted<Choice>(
  random: SeededRandom,
  choices: readonly (readonly [Choice, number])[],
): Choice {
  let rest = random.uniform() * choices.reduce((sum, [, weight]) => sum + weight, 0);
  for (const [choice, weight] of choices) {
    rest -= weight;
    if (rest < 0) return choice;
  }
  return choices.at(-1)![0];
}
