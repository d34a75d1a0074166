/** Reads and sustained writes on a large data set, in each replicated store. */
import { READERS, type Sample, VALUE_BYTES, WRITERS, fill, takeSample } from '../deployed/measure.ts';
import { samplesTable } from '../deployed/render.ts';
import { startStores } from '../deployed/stores.ts';
import { whole } from '../markdown.ts';
import { storeLabel } from '../peer.ts';
import type { Rig } from './rig.ts';
import type { Row, RowReport } from './row.ts';

/** Each store has this many times `keys`. */
const STORE_FACTOR = 10;

export const largeStore: Row = { name: 'large-store', heading: 'A large store', run };

async function run(rig: Rig): Promise<RowReport> {
  const { seconds, durationS, warmUp } = rig.options;
  const keys = STORE_FACTOR * rig.options.keys;
  const reads: Sample[] = [];
  const writes: Sample[] = [];
  for (const name of ['shiplog', 'etcd', 'webdis', 'peer', 'postgres'] as const) {
    const [store] = await startStores(rig, [name]);
    if (store === undefined) continue;
    await fill(store, keys);
    if (warmUp) await takeSample(store, READERS, { keys, seconds: 2 * seconds });
    reads.push(await takeSample(store, READERS, { keys, seconds: 2 * seconds }));
    writes.push(await takeSample(store, WRITERS, { keys, seconds: durationS }));
    await rig.stopAll();
  }
  return {
    lines: [
      `[The stores](#the-stores) run one at a time, without TLS. Each is filled in key order with ${whole(keys)} values of ${VALUE_BYTES} bytes, which fit in the page cache.`,
      `Clients then read random keys for ${2 * seconds} s, and overwrite random keys for ${durationS} s.`,
      '',
      ...samplesTable([...reads, ...writes], storeLabel('peer')),
    ],
  };
}
