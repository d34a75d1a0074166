/**
 * Looks for a seed that catches a mutant: one in which a judge objects to the mutant, and to nothing in the
 * same run of the product as it is.
 */
import { type SeedReport, runCampaign } from '../campaign.ts';
import { STEPS_DEFAULT, type SimulationOptions, runSimulation } from '../simulation.ts';
import type { SimulationViolation } from '../world.ts';
import type { Mutant } from './mutant.ts';

export interface Catch {
  readonly seed: number;
  /** What the judges said, most telling first. */
  readonly verdicts: readonly SimulationViolation[];
}

export interface HuntOptions {
  readonly fromSeed: number;
  readonly seeds: number;
  readonly budgetMs: number;
  /** Processes that run the mutant; default: one per core. */
  readonly workers?: number;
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
): Promise<Catch | undefined> {
  const endMs = performance.now() + budgetMs;
  const world = {
    steps: STEPS_DEFAULT,
    profile: mutant.profile ?? 'default',
    ...(mutant.plan !== undefined && { plan: mutant.plan }),
  } as const;
  let next = fromSeed;
  while (next < fromSeed + seeds && performance.now() < endMs) {
    const { failures, done } = await runCampaign({
      ...world,
      fromSeed: next,
      seeds: fromSeed + seeds - next,
      budgetMs: endMs - performance.now(),
      mutant,
      ...(workers !== undefined && { workers }),
      until: (report) => verdictsOn(mutant, report).length > 0,
      onSeed: (_, { done: doneHere }) => onSeed?.(next - fromSeed + doneHere),
    });
    const caught = failures.find((report) => verdictsOn(mutant, report).length > 0);
    if (caught !== undefined) {
      if (await isProductSound({ ...world, seed: caught.seed })) {
        return { seed: caught.seed, verdicts: verdictsOn(mutant, caught) };
      }
    }
    next = Math.max(caught?.seed ?? 0, next + done - 1) + 1;
  }
  return undefined;
}

let lastRun: Promise<unknown> = Promise.resolve();
/** Many mutants are caught by the same seeds. */
const soundRuns = new Map<string, Promise<boolean>>();

/**
 * The same run of the product as it is. In this process: another one would take longer to start than the run.
 * One after another, since a run watches the whole process.
 */
function isProductSound(options: SimulationOptions): Promise<boolean> {
  const name = JSON.stringify(options);
  const known = soundRuns.get(name);
  if (known !== undefined) return known;
  const run = lastRun.then(async () => (await runSimulation(options)).violations.length === 0);
  lastRun = run;
  soundRuns.set(name, run);
  return run;
}

function verdictsOn(mutant: Mutant, { violations }: SeedReport): readonly SimulationViolation[] {
  const telling = violations.filter(
    ({ code }) => !NO_VERDICTS.has(code) && (code !== 'no-rest' || mutant.mayNeverRest === true),
  );
  return telling.toSorted((one, other) => LAST_WORDS.indexOf(one.code) - LAST_WORDS.indexOf(other.code));
}
