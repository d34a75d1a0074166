/** Draws the plan of a world with an arbiter: the profile `failover`. */
import type { SeededRandom } from '../../../support/seeded-random.ts';
import type { ActionName, ArbiterFaultName, SimulationPlan } from '../plan.ts';
import { DRILLS, DRILL_NEEDS, STREAMS_EARLY } from './drills.ts';

const ARBITER_FAULT_WEIGHTS: Readonly<Record<ArbiterFaultName, number>> = {
  'arbiter-away': 5,
  'arbiter-slow': 6,
  'arbiter-flaky': 10,
  'arbiter-wiped': 2,
  'arbiter-cut': 5,
  'cut-off': 12,
  'hung-disk': 3,
  'crash-at-swap': 6,
  'freeze-at-swap': 4,
  'cut-off-at-swap': 4,
  'holder-set-back': 1,
  'arbiter-full': 3,
  'arbiter-url-edited': 2,
  'machine-rolled-back': 6,
  cloned: 4,
  stalls: 4,
  'slow-syncs': 3,
  'no-block-left': 3,
  'distant-sites': 2,
};

const ACTION_WEIGHTS: readonly (readonly [ActionName, number])[] = [
  ['promote', 6],
  ['promote-two', 2],
  ['promote-when-dead', 4],
  ['pause', 2],
  ['restore-arbiter', 1],
];

const PROTECTED_ACKS: SimulationPlan['acks'] = [
  ['step', 12],
  [1, 2],
  ['all', 1],
];

/** Each of the changes that people make to machines comes about in this share of the worlds. */
const UPHEAVAL_SHARE = 0.08;

/** Turns the plan of an ordinary world into one with an arbiter. Each seed takes a subset of the faults. */
export function withArbiter(plan: SimulationPlan, random: SeededRandom): SimulationPlan {
  const allFaults = [
    ...plan.faults,
    ...(Object.entries(ARBITER_FAULT_WEIGHTS) as [ArbiterFaultName, number][]),
  ];
  const faults = allFaults
    .filter(() => random.chance(0.5))
    .map(([name, weight]) => [name, weight * random.pick([0.3, 1, 3])] as const);
  const upheavals = (): number => (random.chance(UPHEAVAL_SHARE) ? 1 : 0);
  const isStepping = random.chance(0.15);
  const drill = random.pick(DRILLS);
  const needs = DRILL_NEEDS[drill] ?? {};
  return {
    ...plan,
    ...(needs.archive && { archive: needs.archive }),
    ...(isStepping && { only: 'stepping', networkMs: 10 }),
    arbiter: {
      // With a short wait, replicas often try to take over from a primary that is alive.
      failoverAfterMs: needs.failoverAfterMs ?? random.pick([2_000, 2_000, 1_000]),
      restartGraceMs: random.pick([15_000, 15_000, 30_000]),
      undoes: !isStepping && random.chance(0.3),
      readers: isStepping ? 0 : 2,
      lockClients: isStepping ? 0 : random.pick([0, 2, 3]),
      drills: [drill],
    },
    nodeCount: needs.nodeCount ?? random.pick([2, 3]),
    hasCascade: false,
    clientCount: 3,
    calmOperations: 6,
    troubleMs: 15_000,
    faultsMin: 0,
    keyCount: 2 + random.below(5),
    thinkMs: 3 * plan.thinkMs,
    acks: random.chance(0.5) ? PROTECTED_ACKS : [...PROTECTED_ACKS, ['local', 2], ['memory', 0.5]],
    drift: 0.005,
    faults,
    faultMs: plan.faultMs * random.pick([0.5, 1, 2]),
    actions: random.chance(0.35) ? ACTION_WEIGHTS : [],
    actionMs: 2 * plan.actionMs,
    newcomers: upheavals(),
    moves: upheavals(),
    emptyings: upheavals(),
    copies: upheavals(),
    segmentBytes: needs.segmentBytes ?? random.pick([plan.segmentBytes, STREAMS_EARLY.segmentBytes]),
  };
}
