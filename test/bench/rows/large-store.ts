/** Reads and sustained writes on a large data set, in each replicated store. */
import { setTimeout as wait } from 'node:timers/promises';
import { READERS, type Sample, VALUE_BYTES, WRITERS, fill, takeSample } from '../deployed/measure.ts';
import { type Pair, fetchText } from '../deployed/pairs.ts';
import { KVROCKS_NOTE, samplesTable } from '../deployed/render.ts';
import { startStores } from '../deployed/stores.ts';
import { deviceBytesWritten } from '../machine.ts';
import { ms, table, whole } from '../markdown.ts';
import { storeLabel } from '../peer.ts';
import { median } from '../statistics.ts';
import type { Rig } from './rig.ts';
import type { Row, RowReport } from './row.ts';
import { DAY_S } from './sustained-load.ts';

/** Each store has this many times `keys`. */
const STORE_FACTOR = 10;
const LISTING_PAUSE_MS = 200;

export const largeStore: Row = { name: 'large-store', heading: 'A large store', run };

export interface StoreFigures {
  readonly reads: Sample;
  readonly writes: Sample;
  /** This is NaN if the directory is not on a block device. */
  readonly bytesPerWrite: number;
  /** Only Shiplog has these. */
  readonly listingsMs: readonly number[];
}

async function run(rig: Rig): Promise<RowReport> {
  const { seconds, durationS } = rig.options;
  const keys = STORE_FACTOR * rig.options.keys;
  const figures: StoreFigures[] = [];
  for (const name of ['shiplog', 'etcd', 'webdis', 'peer', 'kvrocks', 'postgres'] as const) {
    const [store] = await startStores(rig, [name]);
    if (store === undefined) continue;
    figures.push(await measureStore(rig, store, keys));
    await rig.stopAll();
  }
  const samples = [...figures.map(({ reads }) => reads), ...figures.map(({ writes }) => writes)];
  const listingsMs = figures.flatMap((each) => each.listingsMs);
  return {
    lines: [
      `[The stores](benchmark-method.md#the-stores) run one at a time, without TLS. Each is filled in random key order with ${whole(keys)} values of ${VALUE_BYTES} bytes, which fit in the page cache.`,
      "Each write gives its key a TTL of a day. In PostgreSQL that is a column with an index. etcd's keys have none, because each would need a lease.",
      `Clients then read random keys for ${2 * seconds} s, and overwrite random keys for ${durationS} s.`,
      KVROCKS_NOTE,
      '',
      ...samplesTable(samples, storeLabel('peer')),
      '',
      'The disk got these bytes from all servers of a store, including the checkpoints that the overwrites made due:',
      '',
      ...table(
        ['', 'disk bytes per write'],
        figures.map(({ writes, bytesPerWrite }) => [
          writes.label,
          Number.isNaN(bytesPerWrite) ? '–' : whole(bytesPerWrite),
        ]),
      ),
      '',
      'During the overwrites, another client kept writing one key under another prefix to Shiplog, and listing that prefix.',
      `A listing took ${ms(median(listingsMs))} in the median, and at most ${ms(Math.max(...listingsMs))}.`,
    ],
  };
}

export async function measureStore(rig: Rig, empty: Pair, keys: number): Promise<StoreFigures> {
  const { seconds, durationS, warmUp } = rig.options;
  const store = { ...empty, target: { ...empty.target, ttlS: DAY_S } };
  await fill(store, keys);
  await store.checkpoint?.();
  if (warmUp) await takeSample(store, READERS, { keys, seconds: 2 * seconds });
  const reads = await takeSample(store, READERS, { keys, seconds: 2 * seconds });
  const bytesBefore = deviceBytesWritten(rig.directory);
  const [writes, listingsMs] = await Promise.all([
    takeSample(store, WRITERS, { keys, seconds: durationS }),
    store.target.protocol === 'http' ? timeListings(store, durationS) : [],
  ]);
  await store.checkpoint?.();
  const bytesPerWrite = (deviceBytesWritten(rig.directory) - bytesBefore) / writes.answered;
  return { reads, writes, bytesPerWrite, listingsMs };
}

async function timeListings({ target: { url, tokenFile } }: Pair, durationS: number): Promise<number[]> {
  const endMs = performance.now() + 1_000 * durationS;
  const listingsMs = [];
  do {
    await wait(LISTING_PAUSE_MS);
    await fetchText(`${url}/set/other/key`, tokenFile!, { method: 'POST', body: 'v' });
    const startMs = performance.now();
    const listed = await fetchText(`${url}/keys?prefix=other/`, tokenFile!);
    listingsMs.push(performance.now() - startMs);
    if (listed !== 'other/key\n') throw new Error(`the listing is '${listed}', expected other/key`);
  } while (performance.now() < endMs);
  return listingsMs;
}
