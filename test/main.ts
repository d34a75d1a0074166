/**
 * The test runner. `npm test` checks types, lint and format, and runs the regular tests. `npm run test:long`
 * runs the long ones: files that end in `.long.test.ts`, and tests with "(slow)" in their titles. `--nightly`
 * runs the files that end in `.nightly.test.ts`.
 *
 * Several mocha processes run at a time, each with a batch of files. The runner prints a line when a batch
 * ends, repeats failures and skipped tests at the end, and prints the totals on the last line.
 *
 *   node test/main.ts [--static] [--regular] [--long] [--nightly] [--titles] [--times] [PATH…] [mocha option…]
 *
 * The first four options choose what runs, and can be combined. A folder narrows the chosen suites to its
 * own tests. A named file runs whole, with its slow tests.
 *
 * Without `--nightly` or a named file, tests that repeat themselves do fewer rounds (support/effort.ts).
 * `--titles` prints the title and the output of each test, and `--times` lists the slow tests and files.
 */
import { globSync, readFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { bundleProgram } from './support/bundled-program.ts';
import { type Check, formatCounts, type Result, runCheck } from './support/check.ts';
import { QUICK_VARIABLE } from './support/effort.ts';
import { INITIAL_HEAP_FLAGS } from './support/initial-heap.ts';
import { launcherFor } from './support/own-network.ts';
import { parseTestArguments } from './support/test-arguments.ts';
import { type Batch, batchesOf, needsRealHeap, type Suite, suiteOf } from './support/test-batches.ts';
import { countsChildren, formatTime, slowestOf, timeSince } from './support/test-times.ts';
import { type Pace, workThrough } from './support/work-queue.ts';

const ROOT = join(import.meta.dirname, '..');
const SLOW_TITLE = '(slow)';
/** The parts start in this order, so that the short batches of the regular suite fill the end of a run. */
const PARTS = ['static', 'nightly', 'long', 'regular'] as const;
const SUITES = PARTS.filter((part) => part !== 'static');
const OWN_OPTIONS = new Set([...PARTS, 'titles', 'times'].map((name) => `--${name}`));
const STATIC_CHECKS: readonly Check[] = [
  // The compiler's threads would repeat much of each other's work, and the other cores are busy anyway.
  { name: 'types', command: ['tsc', '--singleThreaded'] },
  { name: 'types of the console', command: ['tsc', '--singleThreaded', '-p', 'lib/console'] },
  { name: 'lint', command: ['oxlint'] },
  { name: 'format', command: ['oxfmt', '--check', '{lib,test,examples}/**/*.{ts,js}'] },
];
/** Bundling does not pay off for fewer files. */
const BUNDLED_FILES_MIN = 10;

const given = process.argv.slice(2);
const {
  files: named,
  folders,
  options,
  missing,
} = parseTestArguments(given.filter((argument) => !OWN_OPTIONS.has(argument)));
if (missing.length > 0) refuse(`no such file or folder in ${ROOT}: ${missing.join(', ')}`);
const hasPaths = named.length > 0 || folders.length > 0;
const isCoverage = Boolean(process.env['NODE_V8_COVERAGE']);
const parts = chosenParts();
const staticChecks = parts.includes('static') ? STATIC_CHECKS : [];
// If both suites run, the long one takes all tests of a file that has slow ones, so that the file loads once.
const runsBothSuites = parts.includes('long') && parts.includes('regular');
const suites = parts.filter((part) => part !== 'static');
if (suites.length > 0) folders.forEach(requireTests);
const batches = suites.flatMap((suite, index) => [
  ...batchesOf(index === 0 ? named : [], suite),
  ...batchesOf(
    filesIn(hasPaths ? folders : ['test'], suite).filter((file) => !named.includes(file)),
    suite,
  ),
]);
// Coverage has to see the files of lib/ themselves.
const isBundled = batches.flatMap(({ files }) => files).length >= BUNDLED_FILES_MIN && !isCoverage;
// V8 reports less precise coverage for code from the compile cache.
const compileCache = isCoverage ? {} : { NODE_COMPILE_CACHE: join(ROOT, 'node_modules/.cache/tests') };
const isQuick = !parts.includes('nightly') && named.length === 0;
const variables = {
  ...(isBundled ? await bundleProgram({ hasRealHeap: false }) : compileCache),
  ...(isQuick && { [QUICK_VARIABLE]: 'true' }),
};
const needsSecondBundle = isBundled && batches.some(({ files }) => files.some(needsRealHeap));
const realHeapVariables = needsSecondBundle ? await bundleProgram({ hasRealHeap: true }) : {};

const checkCount = staticChecks.length + batches.length;
const results: (Result & Check)[] = [];
const jobOf = (check: Check) => () => run(check);
const jobsAt = (pace: Pace) =>
  batches.filter((batch) => batch.pace === pace).map((batch) => jobOf(mochaOn(batch)));
await workThrough({
  exclusive: jobsAt('exclusive'),
  idle: jobsAt('idle'),
  busy: [...staticChecks.map(jobOf), ...jobsAt('busy')],
});

if (given.includes('--times')) {
  printList('Slow tests', slowestOf(results.flatMap(({ times }) => times?.tests ?? [])));
  printList('Slow files', slowestOf(results.flatMap(({ times }) => times?.files ?? [])));
}
for (const { name, failed, failures } of results) {
  if (failed > 0 && checkCount > 1) printList(`Failed in ${name}`, [failures]);
}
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
const cpuTime = countsChildren() ? `, with ${cpuSeconds.toFixed(0)} s of CPU time` : '';
console.log(`\nin ${seconds.toFixed(0)} s${cpuTime}:`);
console.log(formatCounts({ passed, failed, skipped }));
process.exitCode = failed > 0 || passed === 0 ? 1 : 0;

function chosenParts(): readonly (typeof PARTS)[number][] {
  const chosen = PARTS.filter((part) => given.includes(`--${part}`));
  if (chosen.length > 0) return chosen;
  return isCoverage || hasPaths ? ['regular'] : ['static', 'regular'];
}

function refuse(message: string): never {
  console.error(message);
  process.exit(2);
}

function requireTests(folder: string): void {
  const present = SUITES.filter((suite) => filesIn([folder], suite).length > 0);
  if (present.length === 0) refuse(`${folder} has no files named *.test.ts`);
  if (present.some((suite) => suites.includes(suite))) return;
  refuse(`${folder} has no ${suites.join(' or ')} tests: try --${present.join(' or --')}`);
}

function filesIn(searched: readonly string[], suite: Suite): readonly string[] {
  const patterns = searched.map((folder) => join(folder, '**/*.test.ts'));
  return globSync(patterns, { cwd: ROOT, exclude: ['**/node_modules'] }).filter((file) => {
    if (suiteOf(file) !== 'regular') return suiteOf(file) === suite;
    if (suite === 'regular') return !(runsBothSuites && hasSlowTests(file));
    return suite === 'long' && hasSlowTests(file);
  });
}

/** `describeOnBothPaths` marks one of its two suites as slow. */
function hasSlowTests(file: string): boolean {
  return / \(slow\)['"`]|^ *describeOnBothPaths\(/m.test(readFileSync(join(ROOT, file), 'utf8'));
}

async function run(check: Check): Promise<void> {
  const start = timeSince();
  const result = await runCheck(check, variables);
  results.push({ ...check, ...result });
  const progress = `${results.length}/${checkCount}`.padStart(7);
  const elapsed = new Date(process.uptime() * 1_000).toISOString().slice(11, 19);
  const time = formatTime(result.times?.total ?? { seconds: timeSince(start).seconds });
  console.log(`${progress} ${elapsed} ${result.failed > 0 ? 'FAIL' : 'ok  '} ${time}  ${check.name}`);
  if (given.includes('--titles')) console.log(result.output);
  else if (result.failed > 0) console.log(withoutPassedTests(result.output));
}

/** Keeps the failures, and the logs that a failing test prints. */
function withoutPassedTests(output: string): string {
  return output.replaceAll(/^ +(?:\S+m +)?✔.*\n/gm, '');
}

function printList(heading: string, lines: readonly string[]): void {
  if (lines.length > 0) console.log(`\n${heading}:\n${lines.join('\n')}`);
}

function mochaOn({ suite, files }: Batch): Check {
  const isWhole =
    files.every((file) => named.includes(file)) ||
    runsBothSuites ||
    files.every((file) => suiteOf(file) !== 'regular') ||
    options.some((option) => /^(-[fg]|--f?grep)/.test(option));
  const titles = isWhole ? [] : ['--fgrep', SLOW_TITLE, ...(suite === 'long' ? [] : ['--invert'])];
  const threads = isBundled ? ['--require', './test/support/bundled-threads.ts'] : [];
  const name = files.length > 2 ? `${files[0]} and ${files.length - 1} more files` : files.join(' ');
  return {
    name: suite === 'long' && !isWhole ? `${name} ${SLOW_TITLE}` : name,
    ...(files.some(needsRealHeap) && { variables: realHeapVariables }),
    launcher: [
      ...launcherFor(files.map((file) => resolve(ROOT, file))),
      process.execPath,
      ...INITIAL_HEAP_FLAGS,
    ],
    command: [
      'mocha',
      '--require=./test/support/initial-heap.ts',
      ...threads,
      ...files,
      '--reporter-option=times',
      process.stdout.isTTY ? '--color' : '--no-color',
      ...titles,
      ...options,
    ],
  };
}
