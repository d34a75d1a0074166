/** Runs the seeds that its parent sends, one after the other. */
import { flushCompileCache } from 'node:module';
import { SimulationLoader } from './mutants/simulation-loader.ts';
import type { SeedOrder, SeedReport } from './seed-worker.ts';

const loader = await SimulationLoader.open();
// The mutants' plans import the product, which the loader has to see first.
const { MUTANTS } = await import('./mutants/mutants.ts');
// This process will be killed, and Node writes its compile cache only when a process ends by itself.
flushCompileCache();

process.on('message', (order: SeedOrder) => void run(order).then((report) => process.send!(report)));

async function run(order: SeedOrder): Promise<SeedReport> {
  const mutant = MUTANTS.find(({ name }) => name === order.mutant);
  const { runSimulation } = await loader.load(mutant);
  const { seed, violations, counters, traceHash } = await runSimulation({
    ...order,
    ...(mutant?.environment !== undefined && { mutation: { name: mutant.name, ...mutant.environment } }),
  });
  return { seed, violations, counters, traceHash };
}
