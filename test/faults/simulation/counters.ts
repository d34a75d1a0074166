/** What happened how often: a run in which one of these never came about has not shown what it should. */

export const COUNTED = [
  'promotions',
  'switchovers',
  'forcedPromotions',
  'forks',
  'salvages',
  'tornTails',
  'damageRefusals',
  'reseeds',
  'answers410',
  'answers504',
  'fencings',
  'batches',
  'batchesAcknowledged',
  'batchesRefused',
  'batchesUnknown',
] as const;

/** Worlds with an arbiter have to show these instead. */
export const COUNTED_WITH_ARBITER = [
  'takeovers',
  'switchovers',
  'swaps',
  'lateSwaps',
  'forks',
  'drills',
  'rollbacks',
  'clones',
  'handovers',
  'undos',
  'locksHeld',
  'readsInStep',
  'doubtfulReads',
  'earlyGroups',
] as const;

/** Worlds with an archive have to show these, too. */
export const COUNTED_WITH_ARCHIVE = [
  'restoresByTime',
  'restoresByPosition',
  'archiveDeletes',
  'archiveGaps',
  'lateRequests',
] as const;

/** Of interest, but not asked for. */
export const ALSO_COUNTED = [
  'clusters',
  'operations',
  'faults',
  'crashes',
  'refusedPromotions',
  'divergences',
  'calmOperations',
  'calmSuccesses',
  'judgedReads',
  'confirmedReads',
  'heldReads',
  'heldWrites',
  'watchedBatches',
  'compactedWatches',
  'lostWatches',
  'arbiterRestores',
  'interventions',
  'renewals',
  'nearCacheHits',
  'recalls',
  'reservations',
  'fills',
  'boundedReads',
  'checkedWatches',
  'slowStarts',
] as const;

const ALL_NAMES = [...COUNTED, ...COUNTED_WITH_ARBITER, ...COUNTED_WITH_ARCHIVE, ...ALSO_COUNTED];

export type CounterName = (typeof ALL_NAMES)[number];

export type Counters = Record<CounterName, number>;

export function noCounts(): Counters {
  return Object.fromEntries(ALL_NAMES.map((name) => [name, 0])) as Counters;
}

export function addCounts(into: Counters, more: Counters): void {
  for (const name of Object.keys(more) as CounterName[]) into[name] += more[name];
}

/** Names of what never came about. */
export function missingIn(counters: Counters, names: readonly CounterName[] = COUNTED): readonly string[] {
  return names.filter((name) => counters[name] === 0);
}
