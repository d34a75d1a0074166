/**
 * The test runner. `npm test` checks types, lint and format, and runs the regular tests. `npm run test:long`
 * runs the long ones: files that end in `.long.test.ts`, and tests with "(slow)" in their titles.
 *
 * Several mocha processes run at a time, each with a batch of files. The runner prints a line when a batch
 * ends, repeats failures and skipped tests at the end, and prints the totals on the last line.
 *
 *   node test/main.ts [--long] [--titles] [--times] [FILE…] [mocha option…]
 *
 * A named file runs with its slow tests. `--titles` prints the title and the output of each test, and
 * `--times` lists the slow tests and files.
 */
import { globSync, readFileSync } from 'node:fs';
import { availableParallelism } from 'node:os';
import { join, resolve } from 'node:path';
import { bundleProgram } from './support/bundled-program.ts';
import { type Check, formatCounts, type Result, runCheck } from './support/check.ts';
import { launcherFor } from './support/own-network.ts';
import { type Batch, batchesOf } from './support/test-batches.ts';
import { formatTime, slowestOf, timeSince } from './support/test-times.ts';

const ROOT = join(import.meta.dirname, '..');
const SLOW_TITLE = '(slow)';
const OWN_OPTIONS = new Set(['--long', '--titles', '--times']);

const given = process.argv.slice(2);
const isLong = given.includes('--long');
const named = given.filter((argument) => argument.endsWith('.ts'));
const options = given.filter((argument) => !OWN_OPTIONS.has(argument) && !argument.endsWith('.ts'));
const files =
  named.length > 0
    ? named
    : globSync('test/**/*.test.ts', { cwd: ROOT, exclude: ['**/node_modules'] }).filter(isInSuite);

const isCoverage = Boolean(process.env['NODE_V8_COVERAGE']);
// Bundling does not pay off for a few files, and coverage has to see the files of lib/ themselves.
const isBundled = named.length === 0 && !isCoverage;

const sources: readonly Check[] =
  isLong || isCoverage || named.length > 0
    ? []
    : [
        { name: 'types', command: ['tsc'] },
        { name: 'types of the console', command: ['tsc', '-p', 'lib/client/console'] },
        { name: 'lint', command: ['oxlint'] },
        { name: 'format', command: ['oxfmt', '--check', '{lib,test,examples}/**/*.{ts,js}'] },
      ];
const batches = batchesOf(files, { isLong });
const idle = batches.idle.map(mochaOn);
const busy = [...sources, ...batches.busy.map(mochaOn)];
const checkCount = idle.length + busy.length;
const results: (Result & Check)[] = [];
// V8 reports less precise coverage for code from the compile cache.
const compileCache = isCoverage ? {} : { NODE_COMPILE_CACHE: join(ROOT, 'node_modules/.cache/tests') };
const variables = isBundled ? await bundleProgram() : compileCache;
// The long suite uses one worker fewer, because each campaign starts several processes.
await Promise.all([
  work(idle).then(() => work(busy)),
  ...Array.from({ length: availableParallelism() + (isLong ? 0 : 1) }, () => work(busy)),
]);

if (given.includes('--times')) {
  printList('Slow tests', slowestOf(results.flatMap(({ times }) => times?.tests ?? [])));
  printList('Slow files', slowestOf(results.flatMap(({ times }) => times?.files ?? [])));
}
for (const { name, failed, failures } of results) if (failed > 0) printList(`Failed in ${name}`, [failures]);
const skips = Map.groupBy(
  results.flatMap((each) => each.skips),
  (reason) => reason,
);
printList(
  'Not tested here',
  [...skips].map(([reason, tests]) => `  ${tests.length} × ${reason}`),
);
const [passed, failed, skipped] = (['passed', 'failed', 'skipped'] as const).map((name) =>
  results.reduce((sum, each) => sum + each[name], 0),
) as [number, number, number];
const { seconds, cpuSeconds } = timeSince();
console.log(`\nin ${seconds.toFixed(0)} s, with ${cpuSeconds.toFixed(0)} s of CPU time:`);
console.log(formatCounts({ passed, failed, skipped }));
process.exitCode = failed > 0 || passed === 0 ? 1 : 0;

async function work(waiting: Check[]): Promise<void> {
  for (let check = waiting.shift(); check !== undefined; check = waiting.shift()) {
    const start = timeSince();
    const result = await runCheck(check, variables);
    results.push({ ...check, ...result });
    const progress = `${results.length}/${checkCount}`.padStart(7);
    const elapsed = new Date(process.uptime() * 1_000).toISOString().slice(11, 19);
    const time = formatTime(result.times?.total ?? { seconds: timeSince(start).seconds });
    console.log(`${progress} ${elapsed} ${result.failed > 0 ? 'FAIL' : 'ok  '} ${time}  ${check.name}`);
    if (given.includes('--titles')) console.log(result.output);
    // A failure shows at once, unless the summary follows anyway.
    else if (result.failed > 0 && results.length < checkCount) console.log(`\n${result.failures}\n`);
  }
}

function printList(heading: string, lines: readonly string[]): void {
  if (lines.length > 0) console.log(`\n${heading}:\n${lines.join('\n')}`);
}

function mochaOn(batch: Batch): Check {
  const isWhole =
    named.length > 0 || batch.every(isLongFile) || options.some((option) => /^(-[fg]|--f?grep)/.test(option));
  const titles = isWhole ? [] : ['--fgrep', SLOW_TITLE, ...(isLong ? [] : ['--invert'])];
  const threads = isBundled ? ['--require', './test/support/bundled-threads.ts'] : [];
  return {
    name: batch.length > 2 ? `${batch[0]} and ${batch.length - 1} more files` : batch.join(' '),
    launcher: launcherFor(batch.map((file) => resolve(ROOT, file))),
    command: [
      'mocha',
      ...threads,
      ...batch,
      '--reporter-option=times',
      process.stdout.isTTY ? '--color' : '--no-color',
      ...titles,
      ...options,
    ],
  };
}

function isInSuite(file: string): boolean {
  return isLong ? isLongFile(file) || hasSlowTests(file) : !isLongFile(file);
}

function isLongFile(file: string): boolean {
  return file.endsWith('.long.test.ts');
}

function hasSlowTests(file: string): boolean {
  return /\(slow\)['`], /.test(readFileSync(join(ROOT, file), 'utf8'));
}
