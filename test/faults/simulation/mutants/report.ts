/** `npm run simulate -- --mutants`: every mutant in turn, and a table of what caught it. */
import { SingleBar } from 'cli-progress';
import { seedWorkers } from '../seed-worker.ts';
import { type Catch, type Miss, hunt } from './hunt.ts';
import { BUGS, type Mutant } from './mutant.ts';
import { MUTANTS } from './mutants.ts';

export interface ReportOptions {
  /** None means all. */
  readonly names: readonly string[];
  readonly fromSeed: number;
  /** For each. */
  readonly seeds: number;
  readonly workerCount: number | undefined;
}

/** @returns how many no seed has caught. */
export async function survivors({ names, fromSeed, seeds, workerCount }: ReportOptions): Promise<number> {
  const mutants = MUTANTS.filter(({ name }) => names.length === 0 || names.includes(name)).toSorted(
    (one, other) => bugIndexOf(one) - bugIndexOf(other),
  );
  const bar = new SingleBar({
    format: '{bar} {value}/{total} mutants · {mutant}, seed {seed}',
    stream: process.stderr,
    hideCursor: true,
    noTTYOutput: false,
  });
  bar.start(mutants.length, 0, { mutant: '', seed: fromSeed });
  process.stdout.write('| bug | mutant | caught at seed | verdict | others |\n|---|---|---|---|---|\n');
  const workers = seedWorkers(workerCount);
  let survived = 0;
  for (const mutant of mutants) {
    const found = await hunt(mutant, {
      fromSeed,
      seeds,
      budgetMs: Number.POSITIVE_INFINITY,
      workers,
      onSeed: (tried) => bar.update({ mutant: mutant.name, seed: fromSeed + tried }),
    });
    if (found.outcome !== 'caught') survived += 1;
    process.stdout.write(`${rowOf(mutant, found)}\n`);
    bar.increment();
  }
  bar.stop();
  await Promise.all(workers.map((worker) => worker.close()));
  return survived;
}

function rowOf({ bug, name }: Mutant, found: Catch | Miss): string {
  if (found.outcome !== 'caught') {
    return `| ${bug} | ${name} | ${found.outcome.toUpperCase()} | ${found.reason} |  |`;
  }
  const codes = [...new Set(found.verdicts.map(({ code }) => code))];
  return `| ${bug} | ${name} | ${found.seed} | ${codes[0] ?? ''} | ${codes.slice(1).join(', ')} |`;
}

function bugIndexOf({ bug }: Mutant): number {
  return Object.keys(BUGS).indexOf(bug);
}
