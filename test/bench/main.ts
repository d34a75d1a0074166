/** `npm run bench`: parses the options, runs the benchmarks, and prints or saves their reports. */
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { parseArgs } from 'node:util';
import { messageOf } from '../../lib/base/errors.ts';
import { isOnPath } from './bench-process.ts';
import { describeMachine } from './machine.ts';
import { DOCS_DIRECTORY, saveSection } from './pages.ts';
import { missingPeer } from './peer.ts';
import type { Row, RowsOptions } from './rows/row.ts';
import { ROWS, rowsNamed, runRow } from './rows/rows.ts';

const USAGE = `Usage: npm run bench -- [options]

Measures the figures of docs/reference/benchmarks*.md and test/bench/README.md, beside valkey-server or redis-server,
and etcd, webdis, kvrocks and postgres if they are on the PATH. HTTP reads need wrk.

  --headline       all rows (the default)
  --rows A,B       only some of ${ROWS.map((row) => row.name).join(',')}
  --save           write the figures and the chart into docs/; with --rows, each section names its release and machine
  --runs N         rounds that count (3)
  --seconds N      length of a load in a round (5)
  --duration N     seconds of a sustained load (60)
  --connections N  connections to a single node, and for collections (64)
  --keys N         keys (100000); larger tables are multiples of it
  --dir D          a directory on a real disk (data/ of this project)`;

const VALUE_BYTES = 32;
const EXIT_USAGE = 2;

interface Plan {
  readonly rows: readonly Row[];
  readonly options: RowsOptions;
  readonly saves: boolean;
}

let plan: Plan | undefined;
try {
  plan = readPlan();
} catch (error) {
  console.error(`npm run bench: ${messageOf(error)}`);
  process.exitCode = EXIT_USAGE;
}
if (plan !== undefined) await measure(plan);

function readPlan(): Plan | undefined {
  const { values } = parseArgs({
    options: {
      headline: { type: 'boolean', default: false },
      rows: { type: 'string' },
      save: { type: 'boolean', default: false },
      runs: { type: 'string', default: '3' },
      seconds: { type: 'string', default: '5' },
      duration: { type: 'string', default: '60' },
      connections: { type: 'string', default: '64' },
      keys: { type: 'string', default: '100000' },
      dir: { type: 'string', default: join(import.meta.dirname, '../../data') },
      help: { type: 'boolean', default: false },
    },
  });
  if (values.help) {
    console.log(USAGE);
    return undefined;
  }
  if (values.rows !== undefined && values.headline) {
    throw new Error('--rows excludes --headline, which runs all rows');
  }
  const rows = rowsNamed(values.rows);
  const options = {
    runs: positive('runs', values.runs),
    seconds: positive('seconds', values.seconds),
    durationS: positive('duration', values.duration),
    connections: positive('connections', values.connections),
    keys: positive('keys', values.keys),
    valueBytes: VALUE_BYTES,
    warmUp: true,
    directory: resolve(values.dir),
    onStep: (step: string) => console.error(`· ${step}`),
  };
  const missing = missingPeer();
  if (missing !== undefined) throw new Error(missing);
  if (!isOnPath('wrk')) throw new Error('HTTP reads need wrk on the PATH: apt-get install wrk');
  return { rows, options, saves: values.save };
}

function positive(name: string, text: string): number {
  if (!/^[1-9]\d*$/.test(text)) throw new Error(`--${name} is '${text}', expected a whole number from 1`);
  return Number(text);
}

async function measure({ rows, options, saves }: Plan): Promise<void> {
  const publish = (heading: string, lines: readonly string[]): void => {
    console.log(`## ${heading}\n\n${lines.join('\n')}\n`);
    if (saves) saveSection(heading, lines.join('\n'));
  };
  mkdirSync(options.directory, { recursive: true });
  const { commit, description } = describeMachine(options.directory);
  const release = `Shiplog ${readVersion()}${hasUnreleasedChanges() ? ' with the unreleased changes' : ''} (commit ${commit})`;
  // "Release and hardware" must go on describing the sections that this run leaves alone.
  const savesPart = saves && rows.length < ROWS.length;
  if (!savesPart) {
    publish('Release and hardware', [
      'These apply to each section that does not name its own.',
      '',
      `- The release is ${release}. Each short benchmark ran for ${options.runs} rounds of ${options.seconds} s.`,
      `- The machine: ${description}.`,
    ]);
  }
  const origin = [
    `These figures are from ${release}, with \`--runs ${options.runs} --seconds ${options.seconds} --duration ${options.durationS}\`.`,
    `The machine: ${description}.`,
  ];
  for (const row of rows) {
    const { lines, plots = {} } = await runRow(row, options);
    publish(row.heading, savesPart ? [...origin, '', ...lines] : lines);
    for (const [name, svg] of Object.entries(plots)) {
      const path = join(saves ? DOCS_DIRECTORY : options.directory, name);
      writeFileSync(path, svg);
      options.onStep(`wrote ${path}`);
    }
  }
}

function readVersion(): string {
  const manifest = readFileSync(new URL('../../package.json', import.meta.url), 'utf8');
  return (JSON.parse(manifest) as { version: string }).version;
}

function hasUnreleasedChanges(): boolean {
  return readFileSync(new URL('../../CHANGELOG.md', import.meta.url), 'utf8').includes('\n## Unreleased\n');
}
