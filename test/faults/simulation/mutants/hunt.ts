/**
 * Looks for a seed that catches a mutant: one in which a judge objects to the mutant, and to nothing in the
 * same run of the product as it is.
 */
import { runCampaign } from '../campaign.ts';
import { type SeedOrder, type SeedReport, type SeedWorker, isCutShort } from '../seed-worker.ts';
import { STEPS_DEFAULT } from '../simulation.ts';
import type { SimulationViolation } from '../world.ts';
import { editedSources } from './apply-edit.ts';
import type { Mutant } from './mutant.ts';

export interface Catch {
  readonly outcome: 'caught';
  readonly seed: number;
  /** What the judges said, most telling first. */
  readonly verdicts: readonly SimulationViolation[];
}

/** A mutant has survived only if every seed was run to its end. Otherwise the hunt is undecided. */
export interface Miss {
  readonly outcome: 'survived' | 'undecided';
  readonly reason: string;
}

export interface HuntOptions {
  readonly fromSeed: number;
  readonly seeds: number;
  readonly budgetMs: number;
  readonly workers: readonly [SeedWorker, ...SeedWorker[]];
  /** Called after each seed. */
  readonly onSeed?: (seedsTried: number) => void;
}

/**
 * They say that nothing could be judged, or that a program tripped over itself; not that a promise was
 * broken.
 */
const NO_VERDICTS: ReadonlySet<string> = new Set([
  'unfinished',
  'program-error',
  'unexpected-failure',
  'empty-check',
  'malformed-history',
  'too-many-failures',
]);

/** What the world notices by itself says less than what the checkers find in the history. */
const LAST_WORDS = [
  'unexpected-damage',
  'forgot-durable',
  'epoch-minted-twice',
  'two-clusters',
  'orphaned-promise',
  'no-rest',
];

/** @throws Error where the mutant does not fit the product's text. */
export async function hunt(
  mutant: Mutant,
  { fromSeed, seeds, budgetMs, workers, onSeed }: HuntOptions,
): Promise<Catch | Miss> {
  // A worker would only end, and not say why.
  editedSources(mutant);
  const endMs = performance.now() + budgetMs;
  const world = {
    steps: STEPS_DEFAULT,
    profile: mutant.profile ?? 'default',
    ...(mutant.plan !== undefined && { plan: mutant.plan }),
  } as const;
  const cutShort: SeedReport[] = [];
  let next = fromSeed;
  while (next < fromSeed + seeds && performance.now() < endMs) {
    const { failures, done } = await runCampaign({
      ...world,
      fromSeed: next,
      seeds: fromSeed + seeds - next,
      budgetMs: endMs - performance.now(),
      mutant: mutant.name,
      workers,
      until: (report) => verdictsOn(mutant, report).length > 0,
      onSeed: (_, { done: doneHere }) => onSeed?.(next - fromSeed + doneHere),
    });
    cutShort.push(...failures.filter(isCutShort));
    const caught = failures.find((report) => verdictsOn(mutant, report).length > 0);
    if (caught !== undefined) {
      const { seed } = caught;
      const ofProduct = await runProduct(workers[0], { ...world, seed });
      if (ofProduct.violations.length === 0) {
        return { outcome: 'caught', seed, verdicts: verdictsOn(mutant, caught) };
      }
      if (isCutShort(ofProduct)) cutShort.push(ofProduct);
    }
    next = Math.max(caught?.seed ?? 0, next + done - 1) + 1;
  }

  const doubts = cutShort.map(({ seed, violations }) => `seed ${seed}: ${violations[0]!.message}`);
  if (next < fromSeed + seeds) doubts.push(`the time ran out after ${next - fromSeed} of ${seeds} seeds`);
  if (doubts.length > 0) return { outcome: 'undecided', reason: doubts.join('; ') };
  return { outcome: 'survived', reason: `none of ${seeds} seeds from ${fromSeed} on caught it` };
}

/** Many mutants are caught by the same seeds. */
const productRuns = new Map<string, SeedReport>();

/** Runs the product as it is. */
async function runProduct(worker: SeedWorker, order: SeedOrder): Promise<SeedReport> {
  const name = JSON.stringify(order);
  const report = productRuns.get(name) ?? (await worker.run(order));
  if (!isCutShort(report)) productRuns.set(name, report);
  return report;
}

function verdictsOn(mutant: Mutant, { violations }: SeedReport): readonly SimulationViolation[] {
  const telling = violations.filter(
    ({ code }) => !NO_VERDICTS.has(code) && (code !== 'no-rest' || mutant.mayNeverQuiesce === true),
  );
  return telling.toSorted((one, other) => LAST_WORDS.indexOf(one.code) - LAST_WORDS.indexOf(other.code));
}
