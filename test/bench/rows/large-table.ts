/** Imports a large table of session keys, then overwrites them at random. */
import { createWriteStream } from 'node:fs';
import { Readable } from 'node:stream';
import { pipeline } from 'node:stream/promises';
import { LAUNCHER } from '../../support/program.ts';
import { GENERATOR_CORE } from '../bench-process.ts';
import { table, whole } from '../markdown.ts';
import { pauseAfterWrites } from '../rounds.ts';
import type { Rig } from './rig.ts';
import { type Row, type RowReport } from './row.ts';
import { SESSION_VALUE, sessionKey } from './session-keys.ts';
import { DAY_S, LOAD_HEADING, loadCells, writeSessions } from './sustained-load.ts';

/** The table has this many times `keys`. */
const TABLE_FACTOR = 30;
const LINES_PER_CHUNK = 2_000;

export const largeTable: Row = { name: 'large-table', heading: 'Large table', run };

async function run(rig: Rig): Promise<RowReport> {
  const { durationS } = rig.options;
  const keys = TABLE_FACTOR * rig.options.keys;
  const { url } = await rig.serveStore('shiplog');
  const importS = await importSessions(rig, url, keys);
  await pauseAfterWrites(durationS);
  const figures = await writeSessions(rig, {
    url,
    store: 'shiplog',
    durationS,
    ttlS: DAY_S,
    overwriteKeys: keys,
  });
  return {
    lines: [
      `A single node imports ${whole(keys)} session keys in ${whole(importS)} s. The keys arrive in random order.`,
      `The clients of the benchmark [Sessions](#sessions) then overwrite these keys for ${durationS} s, with this result:`,
      '',
      ...table(LOAD_HEADING, [loadCells(figures)]),
    ],
  };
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
