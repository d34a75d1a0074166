/** `npm run torture`: runs all rows, or those that the options select. */
import { execFileSync } from 'node:child_process';
import { readFileSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { parseArgs } from 'node:util';

import { missingOf } from '../../support/requires.ts';
import { withFigures, withSummary } from './runner/figures.ts';
import { ProgressReport, isClean, renderDetails, renderTable } from './runner/report.ts';
import { JOBS_DEFAULT, type RowReport, runInTurn, runRow } from './runner/row-run.ts';
import type { Row } from './runner/row.ts';
import { type RunLength, type Stage, stagesOf } from './runner/stages.ts';
import { ROWS } from './rows/rows.ts';

const ROOT = new URL('../../../', import.meta.url);
const FIGURES = new URL('test/faults/torture/README.md', ROOT);
const SUMMARY = new URL('docs/reference/reliability.md', ROOT);
const PROGRAM_PATHS = ['bin', 'lib', 'package-lock.json', ':!*.md'];

const HELP = `npm run torture -- [--only ROW[,ROW]] [--rounds N] [--long|--release|--short] [--jobs N] [--seed S] [--minutes N] [--directory D] [--record]

Runs faults against real processes on a real disk, and checks after each that no acknowledged write is
missing and no refused one is there. Exit code 1 on any loss, 2 when it can't run.

  --only       ${ROWS.map((row) => row.name).join(', ')}
  --rounds     rounds of each row, instead of the numbers below
  --long       the full rounds, which take hours (the default)
  --release    enough rounds for each kind of fault to strike: about 25 minutes on two cores
  --short      a few rounds of each, several rows side by side
  --jobs       clusters at once, each with a share of the rounds (default: ${JOBS_DEFAULT}, two for each processor)
  --seed       repeats the choices of an earlier run (not its timing)
  --minutes    repeats the run with the next seed, until it fails or this time is over; the last run goes to its end
  --record     writes each row into test/faults/torture/README.md when it ends, and the sums into docs/reference/reliability.md;
               runs of the same commit are added up
  --directory  on the disk to test (default: ${tmpdir()})

With TEST_PROGRAM=DIRECTORY, the nodes and the operator's commands are those of another installed checkout.

  ${'rounds of'.padEnd(18)} long release
${ROWS.map(({ name, rounds, summary }) => `  ${name.padEnd(18)} ${String(rounds.full).padStart(4)} ${String(rounds.release).padStart(7)}  ${summary}`).join('\n')}
`;

interface Order {
  readonly stages: readonly Stage[];
  readonly roundsOf: (row: Row) => number;
  readonly seed: number;
  readonly minutes: number;
  readonly directory: string;
  readonly isRecorded: boolean;
}

process.exitCode = await main();

async function main(): Promise<number> {
  const order = readOrder();
  if (order === undefined) return 0;
  if (typeof order === 'string') {
    process.stderr.write(`torture: ${order}\n`);
    return 2;
  }
  // The workbench tidies up when the process exits, and a signal alone would not let it.
  for (const signal of ['SIGINT', 'SIGTERM'] as const) process.once(signal, () => process.exit(130));

  const commit = order.isRecorded ? testedCommit() : undefined;
  const progress = new ProgressReport(process.stdout);
  const reports: RowReport[] = [];
  // An interrupted run also shows the rows that have ended.
  process.once('exit', () => {
    progress.end();
    process.stdout.write(`${renderDetails(reports)}\n${renderTable(reports)}\n`);
  });
  const endMs = performance.now() + order.minutes * 60_000;
  let { seed } = order;
  do {
    process.stdout.write(`seed ${seed}\n`);
    for (const { rows, rowsAtOnce, jobs } of order.stages) {
      const options = { jobs, seed, directory: order.directory };
      const run = async (row: Row): Promise<void> => {
        const rounds = order.roundsOf(row);
        const report = await runRow(row, { ...options, rounds, onRound: progress.begin(row.name, rounds) });
        reports.push(report);
        progress.ended(report);
        if (commit !== undefined) record(report, commit);
      };
      await Promise.all(runInTurn(rows, rowsAtOnce, run));
    }
    seed += 1;
  } while (performance.now() < endMs && reports.every(isClean));
  progress.end();
  return reports.every(isClean) ? 0 : 1;
}

function record(report: RowReport, commit: string): void {
  const figures = withFigures(readFileSync(FIGURES, 'utf8'), { commit, rows: ROWS, reports: [report] });
  writeFileSync(FIGURES, figures);
  writeFileSync(SUMMARY, withSummary(readFileSync(SUMMARY, 'utf8'), figures));
}

/** Returns the last commit that changed the program, so that a change to tests or docs outdates no result. */
function testedCommit(): string {
  const git = (...args: readonly string[]): string =>
    execFileSync('git', [...args, '--', ...PROGRAM_PATHS], { cwd: ROOT, encoding: 'utf8' }).trim();
  const isChanged = git('status', '--porcelain') !== '';
  return `${git('log', '-1', '--format=%h')}${isChanged ? ' and changes' : ''}`;
}

/** @returns a message where it can't be carried out, undefined where help was all that was wanted. */
function readOrder(): Order | string | undefined {
  let values;
  try {
    ({ values } = parseArgs({
      options: {
        only: { type: 'string', multiple: true },
        rounds: { type: 'string' },
        long: { type: 'boolean' },
        release: { type: 'boolean' },
        short: { type: 'boolean' },
        jobs: { type: 'string' },
        seed: { type: 'string' },
        minutes: { type: 'string' },
        directory: { type: 'string' },
        record: { type: 'boolean' },
        help: { type: 'boolean', short: 'h' },
      },
    }));
  } catch (error) {
    return `${(error as Error).message}; see npm run torture -- --help`;
  }
  if (values.help === true) {
    process.stdout.write(HELP);
    return undefined;
  }
  if ([values.long, values.release, values.short].filter(Boolean).length > 1) {
    return '--long, --release and --short exclude each other';
  }
  let length: RunLength = 'full';
  if (values.release === true) length = 'release';
  if (values.short === true) length = 'short';
  const names = values.only?.flatMap((list) => list.split(','));
  const unknown = names?.find((name) => !ROWS.some((row) => row.name === name));
  if (unknown !== undefined) {
    return `there is no row ${unknown}; there are ${ROWS.map((row) => row.name).join(', ')}`;
  }
  for (const option of ['rounds', 'jobs', 'seed', 'minutes'] as const) {
    const value = values[option];
    if (value !== undefined && !/^[1-9]\d{0,8}$/.test(value)) {
      return `--${option} must be a whole number from 1, got ${value}`;
    }
  }

  const roundsOf = (row: Row): number =>
    values.rounds === undefined ? row.rounds[length] : Number(values.rounds);
  const rows = ROWS.filter((row) => (names === undefined || names.includes(row.name)) && roundsOf(row) > 0);
  if (rows.length === 0) {
    return `${names?.join(', ')} has no rounds of its own in the short run: leave out --short, or name --rounds`;
  }
  for (const row of rows) {
    const missing = missingOf(row.requirements);
    if (missing.length > 0) {
      return `${row.name} needs ${missing.join(', ')}; other rows can be chosen with --only`;
    }
  }
  return {
    stages: stagesOf(rows, length, values.jobs === undefined ? JOBS_DEFAULT : Number(values.jobs)),
    roundsOf,
    seed: values.seed === undefined ? 1 + Math.floor(Math.random() * 1e9) : Number(values.seed),
    minutes: Number(values.minutes ?? 0),
    directory: values.directory ?? tmpdir(),
    isRecorded: values.record === true,
  };
}
