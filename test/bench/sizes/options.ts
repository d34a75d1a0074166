/** The command line of `npm run bench:sizes`. */
import { join, resolve } from 'node:path';
import { Command, InvalidArgumentError, Option } from 'commander';
import { MIB } from '../../../lib/base/limits.ts';
import { integerIn } from '../../../lib/cli/arguments/common-options.ts';
import { parseSize } from '../../../lib/cli/arguments/size-argument.ts';
import { size } from '../../../lib/config/option-types.ts';
import { STEPS, type Step } from './steps.ts';

export interface SizesOptions {
  readonly keys: readonly number[];
  /** The limit for each node and command, in bytes. */
  readonly memory?: number;
  readonly steps: readonly Step[];
  readonly dir: string;
  readonly keep?: boolean;
}

const STEP_NAMES = STEPS.map(({ name }) => name).join();
const DEFAULT_DIRECTORY = join(import.meta.dirname, '../../../data');

export function readOptions(): SizesOptions {
  const { without, ...options } = new Command('npm run bench:sizes --')
    .description(
      'Measures the figures of docs/reference/large-stores.md. It needs about 3 GB of disk for a million keys.',
    )
    .option('--keys <counts>', 'the sizes of the table, with commas', parseCounts, [1_000_000, 10_000_000])
    .option(
      '--memory <size>',
      'limit for each node, with its page cache; needs root and cgroup v1',
      parseMemory,
    )
    .addOption(new Option('--steps <names>', 'what to run').argParser(parseSteps).default(STEPS, STEP_NAMES))
    .addOption(
      new Option('--without <names>', 'steps to leave out').argParser(parseSteps).default([], 'none'),
    )
    .option('--dir <directory>', 'a directory on a real disk', (path) => resolve(path), DEFAULT_DIRECTORY)
    .option('--keep', 'keep data and logs, so that the next run can repeat single steps')
    .addHelpText(
      'after',
      `
Each import begins with an empty pair, and the later steps use the table of the last one.
random-import is slow for a large table. It scatters neighbouring keys over the disk, as real sessions do.
With --memory, export, verify and archive-snapshot get a quarter of the table's size as page cache.
TEST_PROGRAM=DIRECTORY measures another installation, which has to accept the flags of this one.
The bytes written are the sum for both nodes, the archive and the command.`,
    )
    .parse()
    .opts<SizesOptions & { readonly without: readonly Step[] }>();
  return { ...options, steps: options.steps.filter((step) => !without.includes(step)) };
}

function parseCounts(text: string): number[] {
  return text.split(',').map(integerIn(10, 2 ** 32));
}

function parseMemory(text: string): number {
  return parseSize(size(256 * MIB, Number.MAX_SAFE_INTEGER), text);
}

function parseSteps(text: string): readonly Step[] {
  return text.split(',').map((name) => {
    const step = STEPS.find((each) => each.name === name);
    if (step === undefined) throw new InvalidArgumentError(`Expected some of ${STEP_NAMES}.`);
    return step;
  });
}
