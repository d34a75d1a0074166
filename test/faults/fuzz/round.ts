/**
 * `node test/faults/fuzz/round.ts SEED`: every target, each with the cases that it has of 25,250. Ends with 1
 * and the smallest input where one fails.
 */
import { messageOf } from '../../../lib/base/errors.ts';
import { SeededRandom } from '../../support/seeded-random.ts';
import { runTarget } from './fuzz-target.ts';
import { FUZZ_TARGETS } from './targets.ts';

const random = new SeededRandom(Number(process.argv[2]));
try {
  for (const target of FUZZ_TARGETS) {
    await runTarget(target, { seed: random.below(2 ** 31), cases: target.cases });
  }
} catch (error) {
  process.stderr.write(`${messageOf(error)}\n`);
  // What has failed may not come to an end any more.
  process.exit(1);
}
