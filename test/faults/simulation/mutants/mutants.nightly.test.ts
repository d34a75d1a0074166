import { expect } from 'chai';
import { SeedWorker } from '../seed-worker.ts';
import { hunt } from './hunt.ts';
import type { Mutant } from './mutant.ts';
import { MUTANTS } from './mutants.ts';

/** From the seed that is known to catch it: a change of the product may shift which one does. */
const SEEDS = 60;
/** A hunt begins no further seed after this time. */
const BUDGET_MS = 300_000;

describe('without a safeguard', function () {
  this.timeout(3 * BUDGET_MS);

  const worker = new SeedWorker();
  const options = { fromSeed: 1, seeds: SEEDS, budgetMs: BUDGET_MS, workers: [worker] } as const;
  after(() => worker.close());

  for (const mutant of MUTANTS) {
    it(`the simulation fails: ${mutant.bug}, ${mutant.story}`, async () => {
      const end = await hunt(mutant, { ...options, fromSeed: mutant.caughtAt });
      if (end.outcome !== 'caught') expect.fail(`${mutant.name}, ${end.outcome}: ${end.reason}`);
      const codes = new Set(end.verdicts.map(({ code }) => code));
      process.stdout.write(`      seed ${end.seed}: ${[...codes].join(', ')}\n`);
    });
  }

  it('never mistakes a mutant that no longer fits for one that is caught', async () => {
    const outdated: Mutant = {
      ...MUTANTS[0]!,
      edits: [{ file: 'storage/wal/wal.ts', from: 'what is not there', to: '' }],
    };
    const error = await hunt(outdated, options).catch((reason: unknown) => reason);
    expect(error)
      .to.be.an('error')
      .with.property('message')
      .that.contains('no longer fits lib/storage/wal/wal.ts');
  });

  it('never mistakes a hunt that ran out of time for a mutant that survives', async () => {
    expect(await hunt(MUTANTS[0]!, { ...options, budgetMs: 0 })).to.deep.equal({
      outcome: 'undecided',
      reason: `the time ran out after 0 of ${SEEDS} seeds`,
    });
  });

  it('never mistakes a worker that ends for a mutant that survives', async () => {
    const workers = [new SeedWorker(['--import=data:text/javascript,process.exit(3)'])] as const;
    expect(await hunt(MUTANTS[0]!, { ...options, seeds: 1, workers })).to.deep.equal({
      outcome: 'undecided',
      reason: 'seed 1: the process ended with 3 in the middle of the run',
    });
  });
});
