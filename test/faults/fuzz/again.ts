/**
 * `node test/faults/fuzz/again.ts TARGET SEED [PATH]`: the input that failed, alone, or all that the seed
 * gives.
 */
import { runTarget } from './fuzz-target.ts';
import { FUZZ_TARGETS } from './targets.ts';

const [name, seed, path] = process.argv.slice(2);
const target = FUZZ_TARGETS.find((each) => each.name === name);
if (target === undefined || !/^-?\d+$/.test(seed ?? '')) {
  process.stderr.write(
    `usage: node test/faults/fuzz/again.ts TARGET SEED [PATH]\ntargets: ` +
      `${FUZZ_TARGETS.map((each) => each.name).join(', ')}\n`,
  );
  process.exitCode = 2;
} else {
  await runTarget(target, {
    seed: Number(seed),
    cases: target.cases,
    ...(path !== undefined && path !== '' && { path }),
  });
  process.stdout.write(`${target.name}: nothing fails with seed ${seed}\n`);
}
