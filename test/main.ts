/**
 * The test runner. `npm test` checks types, lint and format, and runs the regular tests. `npm run test:long`
 * runs the long ones: files that end in `.long.test.ts`, and tests with "(slow)" in their titles.
 *
 * Several mocha processes run at a time, because most tests spend their time waiting. The runner repeats
 * failures and skipped tests at the end, and prints the totals on the last line.
 *
 *   node test/main.ts [--long] [FILE…] [mocha option…]      a named file runs with its slow tests
 */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { globSync, readFileSync } from 'node:fs';
import { availableParallelism } from 'node:os';
import { join, resolve } from 'node:path';
import { bundleProgram } from './support/bundled-program.ts';
import { launcherFor } from './support/own-network.ts';
import { type Batch, batchesOf } from './support/test-batches.ts';

const ROOT = join(import.meta.dirname, '..');
const PROGRAMS = join(ROOT, 'node_modules/.bin');
const SLOW_TITLE = '(slow)';

interface Check {
  readonly name: string;
  readonly command: readonly [string, ...string[]];
  /** A command that executes `command`. */
  readonly launcher?: readonly string[];
}

interface Result {
  readonly passed: number;
  readonly failed: number;
  readonly skipped: number;
  /** The failure reports, which the runner repeats at the end. */
  readonly failures: string;
  /** The reason for each skipped test. */
  readonly skips: readonly string[];
}

const given = process.argv.slice(2);
const isLong = given.includes('--long');
const named = given.filter((argument) => argument.endsWith('.ts'));
const options = given.filter((argument) => argument !== '--long' && !argument.endsWith('.ts'));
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
const startMs = performance.now();
const results: Result[] = [];
// V8 reports less precise coverage for code from the compile cache.
const compileCache = isCoverage ? {} : { NODE_COMPILE_CACHE: join(ROOT, 'node_modules/.cache/tests') };
const variables = isBundled ? await bundleProgram() : compileCache;
// The long suite uses one worker fewer, because each campaign starts several processes.
await Promise.all([
  work(idle).then(() => work(busy)),
  ...Array.from({ length: availableParallelism() + (isLong ? 0 : 1) }, () => work(busy)),
]);

for (const { failures } of results) if (failures !== '') console.log(`\n${failures}`);
const skips = Object.entries(
  Object.groupBy(
    results.flatMap((each) => each.skips),
    (reason) => reason,
  ),
);
if (skips.length > 0) {
  console.log(
    `\nNot tested here:\n${skips.map(([reason, tests]) => `  ${tests!.length} × ${reason}`).join('\n')}`,
  );
}
const [passed, failed, skipped] = (['passed', 'failed', 'skipped'] as const).map((name) =>
  results.reduce((sum, each) => sum + each[name], 0),
) as [number, number, number];
console.log(
  `\nin ${((performance.now() - startMs) / 1_000).toFixed(0)} s:\n${passed} passed, ` +
    `${failed} failed${skipped > 0 ? `, ${skipped} skipped` : ''}`,
);
process.exitCode = failed > 0 || passed === 0 ? 1 : 0;

async function work(waiting: Check[]): Promise<void> {
  for (let check = waiting.shift(); check !== undefined; check = waiting.shift()) {
    results.push(await run(check));
  }
}

function mochaOn(batch: Batch): Check {
  const isWhole =
    named.length > 0 || batch.every(isLongFile) || options.some((option) => /^(-[fg]|--f?grep)/.test(option));
  const titles = isWhole ? [] : ['--fgrep', SLOW_TITLE, ...(isLong ? [] : ['--invert'])];
  const threads = isBundled ? ['--require', './test/support/bundled-threads.ts'] : [];
  return {
    name: batch.join(' '),
    launcher: launcherFor(batch.map((file) => resolve(ROOT, file))),
    command: [
      'mocha',
      ...threads,
      ...batch,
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

/** Runs a check, and prints its output when it ends, so that parallel checks do not interleave. */
async function run({ name, command: [program, ...args], launcher = [] }: Check): Promise<Result> {
  const [executable, ...words] = [...launcher, join(PROGRAMS, program), ...args];
  const child = spawn(executable!, words, {
    cwd: ROOT,
    stdio: ['ignore', 'pipe', 'pipe'],
    env: { ...process.env, ...variables },
  });
  let output = '';
  for (const stream of [child.stdout, child.stderr]) {
    stream.setEncoding('utf8').on('data', (text: string) => (output += text));
  }
  const [code] = (await once(child, 'close')) as [number | null];
  process.stdout.write(program === 'mocha' ? output : `\n  ${name}: ${code === 0 ? 'ok' : output}\n`);
  if (program !== 'mocha') {
    return {
      passed: code === 0 ? 1 : 0,
      failed: code === 0 ? 0 : 1,
      skipped: 0,
      failures: code === 0 ? '' : output,
      skips: [],
    };
  }
  return resultOf(name, output, code);
}

/**
 * Parses mocha's output, whose last line comes from `support/summary-reporter`. If mocha fails without
 * reporting a failed test, that counts as one failure.
 */
function resultOf(name: string, output: string, code: number | null): Result {
  const summary = [...output.matchAll(/^(\d+) passed, (\d+) failed(?:, (\d+) skipped)?$/gm)].at(-1);
  const [passed = 0, failed = 0, skipped = 0] = (summary?.slice(1) ?? []).map((count) => Number(count ?? 0));
  const failures = /^ *\d+ failing\b[^]*?(?=^\d+ passed, )/m.exec(output)?.[0].trimEnd() ?? '';
  const isBroken = failed === 0 && (code !== 0 || summary === undefined);
  // The diff of a failure has lines that look like skipped tests.
  const testList = output.replace(failures, '');
  return {
    passed,
    failed: isBroken ? 1 : failed,
    skipped,
    failures: isBroken
      ? `  ${name}: mocha ended with ${code} and named no ` +
        `failure:\n${output.split('\n').slice(-30).join('\n')}`
      : failures,
    skips: [...testList.matchAll(/^ +- (?:.* \(skipped: (.*)\)|(.*))$/gm)].map(
      ([, reason, title]) => reason ?? title!,
    ),
  };
}
