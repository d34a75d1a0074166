/** `npm run bench`: parses the options, runs one kind of benchmark, and prints or saves its report. */
import { mkdirSync, writeFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { parseArgs } from 'node:util';
import { messageOf } from '../../lib/base/errors.ts';
import { compileOnce, runBench } from './bench.ts';
import { CHART_FILE, deployedChart } from './deployed/render.ts';
import { renderHeadline, renderSummary, runHeadline } from './headline.ts';
import { type GeneratorName, chooseGenerator } from './load.ts';
import { BENCHMARKS_PAGE, DOCS_DIRECTORY, saveSection, saveSummary } from './pages.ts';
import { missingPeer } from './peer.ts';
import { renderPeers, runPeers } from './peers.ts';
import {
  CONNECTION_COUNTS,
  PERCENTS,
  latencyChart,
  renderPlots,
  runPlots,
  throughputChart,
} from './plots.ts';
import { renderReport } from './report.ts';
import { COUNTS, type RowsOptions } from './rows/row.ts';
import { ROWS_HEADING, mergeRows, renderGoals } from './rows/rows-section.ts';
import { type MeasuredRow, ROWS, rowsNamed, runRows } from './rows/rows.ts';

const USAGE = `Usage: npm run bench -- [mode] [options]

Without a mode, compares a node with a bare node:http server and a bare socket (4 minutes).
The peer is valkey-server if it is on the PATH, otherwise redis-server.

Modes:
  --headline       the figures of docs/benchmarks.md, beside the peer and PostgreSQL (under 10 minutes)
  --peers          only GET and SET beside the peer, in more detail (2 minutes)
  --plots          throughput by connections and latency by load, as SVG files in --dir (10 minutes)
  --rows [A,B]     single features (over an hour and 5 GB of disk for all), or only the rows with these names:
                   ${ROWS.map((row) => row.name).join(',')}

Options:
  --runs N         rounds that count (5; for the sustained rows, undo and restore 1); medians are of these
  --duration N     seconds of load in the sustained rows: sessions (90), large-table (90),
                   short-deadlines (40), endurance (1200), archive-cost (10)
  --replica        sessions also runs with a replica, at half the rate
  --seconds N      length of each load, whole seconds (3)
  --connections N  connections of the generator (64)
  --keys N         keys (100000); with --rows larger tables are multiples of it
  --generator G    wrk or autocannon (wrk where it is installed); without a mode, and for --rows
  --dir D          a directory on a real disk (data/ of this project)
  --save           write the figures of --headline, --plots or --rows into docs/benchmarks.md;
                   --headline also updates the README`;

const VALUE_BYTES = 32;
const EXIT_USAGE = 2;
const MODES = ['headline', 'peers', 'plots', 'rows'] as const;

const { values, positionals } = parseArgs({
  allowPositionals: true,
  options: {
    headline: { type: 'boolean', default: false },
    peers: { type: 'boolean', default: false },
    plots: { type: 'boolean', default: false },
    rows: { type: 'boolean', default: false },
    runs: { type: 'string' },
    duration: { type: 'string' },
    replica: { type: 'boolean', default: false },
    seconds: { type: 'string', default: '3' },
    connections: { type: 'string', default: '64' },
    keys: { type: 'string', default: '100000' },
    generator: { type: 'string', default: chooseGenerator() },
    dir: { type: 'string', default: join(import.meta.dirname, '../../data') },
    save: { type: 'boolean', default: false },
    help: { type: 'boolean', default: false },
  },
});

const refusal =
  wrongMode() ?? wrongPositionals() ?? (values.peers || values.headline ? missingPeer() : undefined);
if (values.help) console.log(USAGE);
else if (refusal !== undefined) refuse(refusal);
else await main();

async function main(): Promise<void> {
  const directory = resolve(values.dir);
  mkdirSync(directory, { recursive: true });
  const common = {
    runs: values.runs === undefined ? 5 : positive('runs'),
    sustained: {
      runs: values.runs === undefined ? 1 : positive('runs'),
      durationS: values.duration === undefined ? undefined : positive('duration'),
      hasReplica: values.replica,
    },
    seconds: positive('seconds'),
    connections: positive('connections'),
    keys: positive('keys'),
    valueBytes: VALUE_BYTES,
    directory,
    onStep: (step: string) => console.error(`· ${step}`),
  };
  const options = { ...common, ...COUNTS, warmUp: true, generator: generatorName(values.generator) };
  await compileOnce(directory);
  if (values.headline) await measureHeadline(options);
  else if (values.peers) console.log(renderPeers(await runPeers(options)));
  else if (values.plots) await drawPlots(options);
  else if (values.rows) await measureRows(options);
  else console.log(renderReport(await runBench(options)));
}

async function measureHeadline(options: RowsOptions): Promise<void> {
  const result = await runHeadline(options);
  for (const [heading, text] of renderHeadline(result)) publish(heading, text);
  writePlot(CHART_FILE, deployedChart(result.deployed));
  if (values.save) saveSummary('short', renderSummary(result));
}

async function drawPlots(options: RowsOptions): Promise<void> {
  const result = await runPlots({ ...options, connectionCounts: CONNECTION_COUNTS, percents: PERCENTS });
  writePlot('throughput.svg', throughputChart(result));
  writePlot('latency.svg', latencyChart(result));
  publish('By connections, and by load', renderPlots(result));
}

/** With --save, each row is saved as soon as it is measured, so that a later failure does not lose it. */
async function measureRows(options: RowsOptions): Promise<void> {
  const measured: MeasuredRow[] = [];
  const order = ROWS.map((row) => row.name);
  try {
    await runRows(rowsNamed(positionals[0]), options, (row) => {
      measured.push(row);
      for (const [name, svg] of Object.entries(row.report.plots ?? {})) writePlot(name, svg);
      if (values.save) {
        saveSection(BENCHMARKS_PAGE, ROWS_HEADING, (before) => mergeRows(before, [row], order));
        if (row.report.summary !== undefined) saveSummary('sustained', row.report.summary);
      }
    });
  } finally {
    if (measured.length > 0) console.log(`${mergeRows('', measured, order)}\n\n${renderGoals(measured)}`);
  }
}

function wrongMode(): string | undefined {
  const modes = MODES.filter((mode) => values[mode]).map((mode) => `--${mode}`);
  if (modes.length > 1) return `${modes.join(' and ')} exclude each other`;
  if (values.save && (modes.length === 0 || values.peers)) {
    return '--save needs --headline, --plots or --rows';
  }
  return undefined;
}

/** Only --rows takes a list of names. */
function wrongPositionals(): string | undefined {
  if (positionals.length > (values.rows ? 1 : 0)) {
    return `what is '${positionals.at(-1)}'? --help lists the options`;
  }
  try {
    rowsNamed(positionals[0]);
  } catch (error) {
    return messageOf(error);
  }
  return undefined;
}

function refuse(message: string): void {
  console.error(`npm run bench: ${message}`);
  process.exitCode = EXIT_USAGE;
}

function positive(name: 'runs' | 'duration' | 'seconds' | 'connections' | 'keys'): number {
  const value = Number(values[name]);
  if (!Number.isInteger(value) || value < 1) {
    throw new Error(`--${name} is '${values[name]}', expected a whole number from 1`);
  }
  return value;
}

function generatorName(name: string): GeneratorName {
  if (name !== 'wrk' && name !== 'autocannon') {
    throw new Error(`--generator is '${name}', expected wrk or autocannon`);
  }
  return name;
}

function publish(heading: string, report: string): void {
  console.log(`## ${heading}\n\n${report}\n`);
  if (values.save) saveSection(BENCHMARKS_PAGE, heading, () => report);
}

function writePlot(name: string, svg: string): void {
  const path = resolve(values.save ? DOCS_DIRECTORY : values.dir, name);
  writeFileSync(path, svg);
  console.error(`· wrote ${path}`);
}
