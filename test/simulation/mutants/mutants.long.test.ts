import { expect } from 'chai';
import { type Catch, hunt } from './hunt.ts';
import type { Mutant } from './mutant.ts';
import { MUTANTS } from './mutants.ts';
import { workerProgram } from '../worker-program.ts';

/** From the seed that is known to catch it: a change of the product may shift which one does. */
const SEEDS = 60;
/** On a slow machine, beside other tests, one that never rests takes minutes. */
const BUDGET_MS = 300_000;
/** A mutant needs one process for the seed that is known, so two of them go well together. */
const LANES = 2;

describe('without a safeguard', function () {
  this.timeout(BUDGET_MS * MUTANTS.length);

  const hunts = new Map(MUTANTS.map((mutant) => [mutant.name, Promise.withResolvers<Catch | undefined>()]));

  before(() => {
    const waiting = [...MUTANTS];
    for (let lane = 0; lane < LANES; lane += 1) void huntAll(waiting, (name) => hunts.get(name)!);
  });

  for (const mutant of MUTANTS) {
    it(`the simulation fails: ${mutant.bug}, ${mutant.story}`, async () => {
      const found = await hunts.get(mutant.name)!.promise;
      expect(found, `${mutant.name} survived ${SEEDS} seeds from ${mutant.caughtAt} on`).not.to.equal(
        undefined,
      );
      process.stdout.write(
        `      seed ${found!.seed}: ${[...new Set(found!.verdicts.map(({ code }) => code))].join(', ')}\n`,
      );
    });
  }

  it('never mistakes a mutant that no longer fits for one that is caught', async () => {
    const [mutant] = MUTANTS;
    const stray: Mutant = {
      ...mutant!,
      edits: [{ file: 'storage/wal/wal.ts', from: 'what is not there', to: '' }],
    };
    const error = await workerProgram(stray).catch((reason: unknown) => reason);
    expect(error)
      .to.be.an('error')
      .with.property('message')
      .that.contains('no longer fits lib/storage/wal/wal.ts');
  });
});

/** One mutant after the other, as long as some wait. */
async function huntAll(
  waiting: Mutant[],
  settle: (name: string) => PromiseWithResolvers<Catch | undefined>,
): Promise<void> {
  for (let mutant = waiting.shift(); mutant !== undefined; mutant = waiting.shift()) {
    const { resolve, reject, promise } = settle(mutant.name);
    // It is looked at when its own test runs.
    promise.catch(() => {});
    await hunt(mutant, { fromSeed: mutant.caughtAt, seeds: SEEDS, budgetMs: BUDGET_MS, workers: 1 }).then(
      resolve,
      reject,
    );
  }
}
