/** Runs one check of the test runner: a mocha process, or a program that checks the sources. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { join } from 'node:path';
import { stripVTControlCharacters } from 'node:util';
import type { BatchTimes } from './test-times.ts';

const ROOT = join(import.meta.dirname, '../..');
const PROGRAMS = join(ROOT, 'node_modules/.bin');
/** `summary-reporter` prints this line if it has the option `times`. */
const TIMES_LINE = /^times: (\{.*\})\n/m;

export interface Check {
  readonly name: string;
  readonly command: readonly [string, ...string[]];
  /** A command that executes `command`. */
  readonly launcher?: readonly string[];
  /** These environment variables override those that all checks get. */
  readonly variables?: NodeJS.ProcessEnv;
}

export interface Counts {
  readonly passed: number;
  readonly failed: number;
  readonly skipped: number;
}

export interface Result extends Counts {
  /** The titles of the tests, and everything else that the check printed. */
  readonly output: string;
  /** The failure reports. */
  readonly failures: string;
  /** The reason for each skipped test. */
  readonly skips: readonly string[];
  readonly times?: BatchTimes;
}

export async function runCheck(
  { command: [program, ...args], launcher = [], variables }: Check,
  sharedVariables: NodeJS.ProcessEnv,
): Promise<Result> {
  const [executable, ...words] = [...launcher, join(PROGRAMS, program), ...args];
  const child = spawn(executable!, words, {
    cwd: ROOT,
    stdio: ['ignore', 'pipe', 'pipe'],
    env: { ...process.env, ...sharedVariables, ...variables },
  });
  let [stdout, stderr] = ['', ''];
  child.stdout.setEncoding('utf8').on('data', (text: string) => (stdout += text));
  child.stderr.setEncoding('utf8').on('data', (text: string) => (stderr += text));
  const [code] = (await once(child, 'close')) as [number | null];
  const output = stdout + stderr;
  if (program === 'mocha') return mochaResultOf(output, code);
  const failed = code === 0 ? 0 : 1;
  return { passed: 1 - failed, failed, skipped: 0, output, failures: code === 0 ? '' : output, skips: [] };
}

export function formatCounts({ passed, failed, skipped }: Counts): string {
  return `${passed} passed, ${failed} failed${skipped > 0 ? `, ${skipped} skipped` : ''}`;
}

/** Parses the output of `summary-reporter`. If mocha fails without a failed test, that is one failure. */
function mochaResultOf(printed: string, code: number | null): Result {
  const times = TIMES_LINE.exec(printed)?.[1];
  const output = printed.replace(TIMES_LINE, '');
  const plain = stripVTControlCharacters(output);
  const summary = [...plain.matchAll(/^(\d+) passed, (\d+) failed(?:, (\d+) skipped)?$/gm)].at(-1);
  const [passed = 0, failed = 0, skipped = 0] = (summary?.slice(1) ?? []).map((count) => Number(count ?? 0));
  const isFailed = failed > 0 || code !== 0 || summary === undefined;
  const reports = /^ *\d+ failing\b[^]*/m.exec(plain)?.[0];
  const ending = `  mocha ended with ${code} and named no failed test:\n${plain.split('\n').slice(-30).join('\n')}`;
  // The diff of a failure has lines that look like skipped tests.
  const testList = plain.replace(reports ?? '', '');
  return {
    passed,
    failed: isFailed ? Math.max(failed, 1) : 0,
    skipped,
    output,
    failures: isFailed ? (reports ?? ending).trimEnd() : '',
    skips: [...testList.matchAll(/^ +- (?:.* \(skipped: (.*)\)|(.*))$/gm)].map(
      ([, reason, title]) => reason ?? title!,
    ),
    ...(times !== undefined && { times: JSON.parse(times) as BatchTimes }),
  };
}
