/**
 * Keys that are written and deleted again: what of their space the disk gets back, and what reads feel of it.
 */
import { readdirSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as wait } from 'node:timers/promises';
import { keyAt } from '../../../lib/cli/bench/protocol.ts';
import { generateLoad } from '../generated-load.ts';
import { ms, table, whole } from '../markdown.ts';
import { importAll, importKeys } from './import-lines.ts';
import { statusOf } from './node-status.ts';
import type { Rig } from './rig.ts';
import { type Row, type RowReport, type RowsOptions, atMost } from './row.ts';

/** Of `keys`. */
const DELETED = 10;
/** They stay, and are read. */
const READ_KEYS = 100;
const READS_PER_S = 200;
const DELETES_PER_S = 10_000;
const DONE_MS_MAX = 60_000;
const POLL_MS = 200;
const BYTES_AT_MOST = 1.1;
const P99_AT_MOST = 2;
const MIB = 1024 * 1024;

export interface DeletedKeysResult {
  /** Of the data directory without the log: before the keys came, with them, and in the end. */
  readonly emptyBytes: number;
  readonly fullBytes: number;
  readonly endBytes: number;
  /** Of reads: while nothing else happens, while keys are deleted, and after that. */
  readonly idleP99Ms: number;
  readonly deletingP99Ms: number;
  readonly afterP99Ms: number;
}

export const deletedKeys: Row = {
  name: 'deleted-keys',
  run: async (rig) => renderDeletedKeys(await measureDeletedKeys(rig), rig.options),
};

export async function measureDeletedKeys(rig: Rig): Promise<DeletedKeysResult> {
  const { keys, valueBytes, seconds, onStep } = rig.options;
  const count = DELETED * keys;
  const dataDirectory = rig.newPath('deleted-keys');
  const { url } = await rig.serve({ dataDirectory, core: null, flags: ['--checkpoint-interval-ms', '1s'] });
  await importKeys(url, READ_KEYS, valueBytes);
  onStep('reads, and nothing else');
  const idleP99Ms = await readP99Ms(url, rig.options, seconds);
  const emptyBytes = await sizeWhenDone(url, dataDirectory);
  onStep(`importing ${count} keys`);
  await importKeys(url, count, valueBytes);
  const fullBytes = await sizeWhenDone(url, dataDirectory);
  onStep('reads while they are deleted');
  const deleting = importAll(url, count - READ_KEYS, deleteLines(READ_KEYS, count));
  // Where the reads fail, that is what matters.
  deleting.catch(() => {});
  const deletingP99Ms = await readP99Ms(url, rig.options, count / DELETES_PER_S);
  await deleting;
  onStep('reads after that');
  const afterP99Ms = await readP99Ms(url, rig.options, seconds);
  const endBytes = await sizeWhenDone(url, dataDirectory);
  return { emptyBytes, fullBytes, endBytes, idleP99Ms, deletingP99Ms, afterP99Ms };
}

/** Of its first keys, at a rate that any node keeps. */
export async function readP99Ms(
  url: string,
  { connections, valueBytes }: RowsOptions,
  seconds: number,
): Promise<number> {
  const plan = { connections, pipeline: 1, durationMs: seconds * 1_000, requestsPerS: READS_PER_S };
  const { load } = await generateLoad({
    url,
    protocol: 'http',
    what: 'get',
    keys: READ_KEYS,
    valueBytes,
    plan,
    spinMs: 0,
  });
  return load.reads.latencyMs!.p99;
}

function bytesWithoutLog(directory: string): number {
  const files = readdirSync(directory, { recursive: true, encoding: 'utf8' }).filter(
    (name) => !name.endsWith('.wal'),
  );
  return files.reduce(
    (sum, name) => sum + (statSync(join(directory, name), { throwIfNoEntry: false })?.size ?? 0),
    0,
  );
}

/** The table follows the log within a second or some, the file follows the table with the next checkpoint. */
async function sizeWhenDone(url: string, directory: string): Promise<number> {
  for (const endMs = performance.now() + DONE_MS_MAX; performance.now() < endMs; await wait(POLL_MS)) {
    const { durable, checkpointed } = (await statusOf(url)).positions as {
      readonly durable: string;
      readonly checkpointed?: string;
    };
    if (durable === checkpointed) break;
  }
  await wait(POLL_MS);
  return bytesWithoutLog(directory);
}

const LINES_PER_PIECE = 200;

async function* deleteLines(from: number, to: number): AsyncGenerator<Buffer> {
  for (let first = from; first < to; first += LINES_PER_PIECE) {
    let piece = '';
    for (let index = first; index < Math.min(to, first + LINES_PER_PIECE); index += 1) {
      piece += `{"del":"${keyAt(index)}"}\n`;
    }
    yield Buffer.from(piece, 'latin1');
    await wait((LINES_PER_PIECE / DELETES_PER_S) * 1_000);
  }
}

export function renderDeletedKeys(
  result: DeletedKeysResult,
  { keys, connections, valueBytes }: RowsOptions,
): RowReport {
  const { emptyBytes, fullBytes, endBytes, idleP99Ms, deletingP99Ms, afterP99Ms } = result;
  const times = endBytes / emptyBytes;
  const slower = deletingP99Ms / idleP99Ms;
  const method =
    `${whole(DELETED * keys)} keys with values of ${valueBytes} bytes are imported, ` +
    `and all but ${READ_KEYS} deleted by another import, at most ${whole(DELETES_PER_S)} in a second. ` +
    `Meanwhile ${connections} connections read the ${READ_KEYS} at ${whole(READS_PER_S)} requests/s. ` +
    `The size is that of all files but the log's.`;
  const rows = [
    ['before', `${(emptyBytes / MIB).toFixed(2)} MiB`, ms(idleP99Ms)],
    ['with all keys', `${(fullBytes / MIB).toFixed(2)} MiB`, ''],
    ['while they are deleted', '', ms(deletingP99Ms)],
    ['after that', `${(endBytes / MIB).toFixed(2)} MiB`, ms(afterP99Ms)],
  ];
  return {
    findings: [
      {
        what: `data directory without its log after ${whole(DELETED * keys)} keys were written and deleted`,
        measured: `${times.toFixed(2)} × that before`,
        atLeast: atMost([times], BYTES_AT_MOST, '×'),
        aim: null,
      },
      {
        what: 'p99 of GET while they are deleted',
        measured: `${slower.toFixed(2)} × idle`,
        atLeast: atMost([slower], P99_AT_MOST, '×'),
        aim: null,
      },
    ],
    isSingleRun: true,
    text: [method, '', ...table(['', 'size', 'p99 of GET'], rows)].join('\n'),
  };
}
