/**
 * Imports a large table of session keys, then overwrites them at random, and does the same with a small one.
 */
import { createWriteStream } from 'node:fs';
import { Readable } from 'node:stream';
import { pipeline } from 'node:stream/promises';
import { LAUNCHER } from '../../support/program.ts';
import { GENERATOR_CORE } from '../bench-process.ts';
import { whole, withRange } from '../markdown.ts';
import { restAfterWrites } from '../rounds.ts';
import type { Rig } from './rig.ts';
import { type Row, type RowReport, type RowsOptions, atLeast, atMost } from './row.ts';
import { SESSION_VALUE, sessionKey } from './session-keys.ts';
import {
  DAY_S,
  type WriterFigures,
  conditionsOf,
  durationOf,
  eachRun,
  loadsTable,
  longestWaitFinding,
  writeSessions,
} from './sustained-load.ts';

/** The large table has this many times `keys`; the small one has `keys`. */
const LARGE = 30;
const DURATION_S = 90;
const LINES_PER_CHUNK = 2_000;

interface TableFigures extends WriterFigures {
  readonly importS: number;
}

export interface LargeTableRun {
  readonly large: TableFigures;
  readonly small: TableFigures;
}

export const largeTable: Row = {
  name: 'large-table',
  run: async (rig) => renderLargeTable(await measureLargeTable(rig), rig.options),
};

export function measureLargeTable(rig: Rig): Promise<readonly LargeTableRun[]> {
  const { keys } = rig.options;
  const durationS = durationOf(rig.options, DURATION_S);
  return eachRun(rig.options, async (onStep) => ({
    large: await measureTable(rig, { keys: LARGE * keys, durationS }, onStep),
    small: await measureTable(rig, { keys, durationS: durationS / 3 }, onStep),
  }));
}

async function measureTable(
  rig: Rig,
  { keys, durationS }: { readonly keys: number; readonly durationS: number },
  onStep: (step: string) => void,
): Promise<TableFigures> {
  const dataDirectory = rig.newPath('table');
  const node = await rig.serve({ dataDirectory });
  onStep(`importing ${whole(keys)} keys`);
  const importS = await importSessions(rig, node.url, keys);
  await restAfterWrites(durationS);
  onStep(`overwriting ${whole(keys)} keys at random`);
  const load = { url: node.url, store: 'shiplog', durationS, ttlS: DAY_S, overwriteKeys: keys } as const;
  const figures = await writeSessions(rig, load, () => ({}));
  await rig.stop(node);
  rig.remove(dataDirectory);
  return { ...figures, importS };
}

/** Returns the seconds that `shiplog import` takes, without the time to write its input file. */
async function importSessions(rig: Rig, url: string, keys: number): Promise<number> {
  const file = rig.newPath('sessions.ndjson');
  // The flush keeps the file's writeback out of the measurement.
  await pipeline(Readable.from(sessionLines(keys)), createWriteStream(file, { flush: true }));
  const startMs = performance.now();
  const command = rig.start([LAUNCHER, 'import', file, '--url', url, '--json'], GENERATOR_CORE);
  const [, lines] = await command.said(/"lines":\s*(\d+)\D/);
  const importS = (performance.now() - startMs) / 1_000;
  if (Number(lines) !== keys) throw new Error(`${lines} of ${keys} keys were imported`);
  await rig.stop({ process: command });
  rig.remove(file);
  return importS;
}

function* sessionLines(keys: number): Generator<string> {
  for (let first = 0; first < keys; first += LINES_PER_CHUNK) {
    let chunk = '';
    for (let index = first; index < Math.min(keys, first + LINES_PER_CHUNK); index += 1) {
      chunk += `{"key":"${sessionKey(index)}","value":"${SESSION_VALUE}","ttl":"${DAY_S}s"}\n`;
    }
    yield chunk;
  }
}

export function renderLargeTable(runs: readonly LargeTableRun[], options: RowsOptions): RowReport {
  const [largeKeys, smallKeys] = [`${whole(LARGE * options.keys)} keys`, `${whole(options.keys)} keys`];
  const large = runs.map((run) => run.large);
  const importS = large.map((figures) => figures.importS);
  const ratios = runs.map((run) => run.large.writesPerS / run.small.writesPerS);
  return {
    findings: [
      {
        what: `import of ${largeKeys} in random order`,
        measured: `${withRange(importS)} s`,
        atLeast: null,
        aim: atMost(importS, 40, 's'),
      },
      {
        what: `overwrites among ${largeKeys}`,
        measured: `${withRange(ratios)} × ${smallKeys}`,
        atLeast: null,
        aim: atLeast(ratios, 0.8, `× ${smallKeys}`),
      },
      longestWaitFinding('the longest wait of an overwrite', large),
    ],
    conditions: conditionsOf(options, DURATION_S),
    text: [
      '`shiplog import` fills a new node from a file; then the load overwrites those keys. The small table is loaded for a third of the time.',
      'The node has one core; the import command and the generator have another.',
      '',
      ...loadsTable([
        [largeKeys, large],
        [smallKeys, runs.map((run) => run.small)],
      ]),
    ].join('\n'),
  };
}
