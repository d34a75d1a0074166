/** Worlds that reach what a seed's own plan would rarely bring about; no mutation in any of them. */
import { DRILL_NEEDS, type DrillName } from '../failover/drills.ts';
import type { ArbiterPlan, SimulationPlan } from '../plan.ts';

/** Machines lose what they had not synced, again and again, in the middle of much work. */
export const POWER_CUTS = {
  clientCount: 12,
  thinkMs: 100,
  valueBytes: 2_000,
  segmentBytes: 1 << 20,
  diskMs: 10,
  faultMs: 400,
  faults: [
    ['power-cut', 3],
    ['crash-at-disk-call', 3],
  ],
  actions: [['promote-when-dead', 1]],
} as const satisfies Partial<SimulationPlan>;

/**
 * Some are cut off from some others, primaries are promoted all the while, and writes ask for confirmations.
 */
export const SPLITS = {
  nodeCount: 3,
  acks: [
    [1, 3],
    ['local', 1],
  ],
  thinkMs: 300,
  faultMs: 500,
  actionMs: 700,
} as const satisfies Partial<SimulationPlan>;

/** Segments are small, and kept only as long as the rules demand. */
export const TIGHT_LOG = {
  segmentBytes: 1024,
  retention: { bytesMin: 1024, msMin: 0, bytesMax: 1024, msMax: 3_600_000 },
} as const satisfies Partial<SimulationPlan>;

/** Bits flip on the way, and nothing else happens. */
export const FLIPPED_BITS = {
  faults: [
    ['bad-network', 2],
    ['cut', 1],
  ],
  flippedLogs: 0.9,
  faultMs: 300,
  operations: 400,
  thinkMs: 80,
  actions: [['promote-when-dead', 1]],
} as const satisfies Partial<SimulationPlan>;

/** Keys that expire, with judges of their own: see `ExpiringClient`. Clocks are set, and primaries change. */
export const EXPIRING_KEYS = {
  clientCount: 8,
  only: 'expiring',
  operations: 1_500,
  thinkMs: 100,
  faultMs: 1_500,
  faults: [
    ['wall-jump', 3],
    ['kill', 3],
    ['power-cut', 2],
    ['isolate', 2],
    ['slow-network', 1],
    ['clean-restart', 1],
  ],
  actions: [
    ['promote', 2],
    ['promote-when-dead', 3],
  ],
} as const satisfies Partial<SimulationPlan>;

/** Many count at once, at a disk that takes its time, and often hear nothing. */
export const COUNTING = {
  countingClients: 12,
  thinkMs: 30,
  diskMs: 10,
} as const satisfies Partial<SimulationPlan>;

/** Keys that are listed page by page: see `ListingClient`. */
export const LISTED_KEYS = {
  clientCount: 6,
  only: 'listing',
  operations: 1_200,
  thinkMs: 40,
  actions: [
    ['promote', 2],
    ['promote-when-dead', 3],
  ],
} as const satisfies Partial<SimulationPlan>;

/** Replicas in step: see `StepClient`. Primaries change, and clocks drift as far as leases allow. */
export const IN_STEP = {
  nodeCount: 3,
  clientCount: 6,
  only: 'stepping',
  operations: 1_200,
  thinkMs: 60,
  drift: 0.005,
  faultMs: 900,
  faults: [
    ['isolate', 4],
    ['partition', 4],
    ['one-way', 4],
    ['freeze', 4],
    ['kill', 3],
    ['power-cut', 2],
    ['cut', 2],
    ['slow-network', 3],
    ['clean-restart', 2],
  ],
  actionMs: 1_000,
  actions: [
    ['promote', 1],
    ['promote-when-dead', 5],
    ['rejoin', 2],
  ],
} as const satisfies Partial<SimulationPlan>;

/**
 * Watchers that move between nodes: see `WatchingClient`. Primaries are cut off and replaced, and the log is
 * short.
 */
export const WATCHED_KEYS = {
  segmentBytes: 2048,
  retention: { bytesMin: 4096, msMin: 0, bytesMax: 1 << 20, msMax: 3_600_000 },
  nodeCount: 3,
  clientCount: 5,
  only: 'watching',
  operations: 500,
  calmOperations: 20,
  thinkMs: 40,
  faultMs: 1_500,
  faults: [
    ['isolate', 4],
    ['kill', 3],
    ['power-cut', 2],
    ['cut', 2],
    ['freeze', 1],
    ['clean-restart', 1],
  ],
  actionMs: 1_500,
  actions: [
    ['promote', 1],
    ['promote-when-dead', 3],
    ['force', 4],
    ['rejoin', 2],
  ],
} as const satisfies Partial<SimulationPlan>;

/** A pair with an arbiter and without an operator. Each mutant adds the faults that reach its safeguard. */
export const WITH_ARBITER = {
  arbiter: { readers: 1, lockClients: 2 },
  nodeCount: 2,
  hasCascade: false,
  clientCount: 3,
  keyCount: 2,
  thinkMs: 150,
  acks: [['step', 1]],
  calmOperations: 6,
  troubleMs: 10_000,
  faultMs: 1_500,
  faultsMin: 0,
  actions: [],
} as const satisfies Partial<SimulationPlan>;

/**
 * Three gateways compete for two keys, and nothing else goes wrong. So each key reservation is granted soon.
 */
export const CONTENDED_KEYS = {
  ...WITH_ARBITER,
  arbiter: {},
  thinkMs: 1_000,
  faults: [],
  contendingGateways: 3,
  reservationWaitMsMax: 1_000,
} as const satisfies Partial<SimulationPlan>;

/** Two gateways fill a cache, few others write, and nothing goes wrong. */
export const FILLING = {
  ...WITH_ARBITER,
  arbiter: {},
  thinkMs: 2_000,
  faults: [],
  fills: 'never-lost',
} as const satisfies Partial<SimulationPlan>;

/** Replicas behind the pair serve bounded reads and watches, while the network slows down and breaks. */
export const AGING = {
  ...WITH_ARBITER,
  arbiter: {},
  nodeCount: 4,
  hasCascade: true,
  thinkMs: 1_000,
  troubleMs: 30_000,
  networkMs: 30,
  faultMs: 3_000,
  faults: [
    ['cut-off', 2],
    ['partition', 2],
    ['distant-sites', 1],
  ],
  judgesAge: true,
} as const satisfies Partial<SimulationPlan>;

/** Machines stay down for long, so that a read replica has to move. */
export const STOPPED_UPSTREAMS = {
  ...AGING,
  troubleMs: 60_000,
  faultMs: 20_000,
  faults: [['long-outage', 1]],
} as const satisfies Partial<SimulationPlan>;

/** Operators try to promote any node, also a read replica. */
export const PROMOTED_READERS = {
  ...AGING,
  faults: [],
  actions: [['promote', 1]],
} as const satisfies Partial<SimulationPlan>;

/** Returns the plan of a world in which nothing happens but one drill. */
export function drillPlan(drill: DrillName, more: ArbiterPlan = {}): Partial<SimulationPlan> {
  const { failoverAfterMs = 2_000, ...needs } = DRILL_NEEDS[drill] ?? {};
  return {
    ...WITH_ARBITER,
    ...needs,
    arbiter: { readers: 1, failoverAfterMs, restartGraceMs: 15_000, drills: [drill], ...more },
    thinkMs: 400,
    troubleMs: 0,
    faults: [],
  };
}

/** A pair that archives often to a store without faults, and keeps all history. Each mutant adds its trouble. */
export const ARCHIVED = {
  archive: { intervalMs: 200, retentionMs: 3_600_000, sizeBytesMax: null, faults: [] },
  nodeCount: 2,
  hasCascade: false,
  clientCount: 3,
  operations: 150,
  calmOperations: 6,
  thinkMs: 200,
  acks: [['local', 1]],
  retention: { bytesMin: 1 << 24, msMin: 0, bytesMax: 1 << 30, msMax: 3_600_000 },
  faultMs: 2_000,
  faultsMin: 0,
  faults: [],
  actionMs: 2_000,
  actions: [],
} as const satisfies Partial<SimulationPlan>;
