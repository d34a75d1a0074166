/**
 * Brings the keys under one prefix below their size limit (the bound), by evicting the least recently written
 * keys.
 *
 * The LSN of a key's last write gives its age. The table has no index by LSN, so an eviction scans the prefix
 * twice, in short slices:
 * - The first scan sums the sizes of the keys and samples their LSNs, which gives a cut-off LSN.
 * - The second scan deletes the keys that were last written at or before the cut-off.
 *
 * Neither scan keeps a list of keys, so memory does not limit how much one eviction can free. If clients
 * write faster, each eviction simply deletes more keys.
 */
import type { Clock } from '../../env/time/clock.ts';
import { whileOverloaded } from '../../env/time/while-overloaded.ts';
import { type EvictionBound, SPARED_TTL_MS } from '../../protocol/eviction-bound.ts';
import { boundsOf } from '../../protocol/key-range.ts';
import { NO_REQUEST } from '../../protocol/operation.ts';
import { isPageKey } from '../../protocol/pages.ts';
import type {
  AgeSample,
  EvictionSlice,
  EvictionSliceRequest,
  Victim,
} from '../../storage/table/read/eviction-slice.ts';
import type { Store } from '../../storage/table/store.ts';
import type { VisibleTable } from '../../storage/table/visible-table.ts';
import type { GroupCommit } from '../group-commit.ts';
import { type GuardedOutcome, commitGuarded } from '../guarded-commit.ts';

export interface EvictionDependencies {
  readonly store: Pick<Store, 'scan'>;
  readonly table: Pick<
    VisibleTable,
    'visible' | 'applied' | 'unappliedBytes' | 'keepBacklogShort' | 'appliedThrough' | 'hasChanged' | 'nowMs'
  >;
  readonly writes: Pick<GroupCommit, 'execute' | 'queueOperations'>;
  readonly clock: Clock;
}

export interface PassOptions {
  readonly bound: EvictionBound;
  /** The prefix's size before this pass. */
  readonly usedBytes: number;
  readonly signal: AbortSignal;
  readonly onEvicted: (keyCount: number) => void;
}

/** The size of the unexpired keys that are exempt from eviction. */
export type SparedKeys = Pick<EvictionSlice, 'sparedBytes' | 'shortLivedBytes'>;

export interface PassOutcome extends SparedKeys {
  /** False if there was nothing to evict. */
  readonly hadVictims: boolean;
}

/** A pass aims this far below the bound, so that the next scan is not due soon. */
export const HEADROOM_SHARE = 0.05;

/**
 * A prefix is *crowded* if spared keys take more than this share of its bound. Enforcing the bound would
 * evict nearly all other keys, so those may then use `CROWDED_ROOM_SHARE` of it on top of the spared keys.
 */
const CROWDED_SHARE = 0.9;
const CROWDED_ROOM_SHARE = 0.5;

const SAMPLE_COUNT = 16_384;
/** Eviction pauses while the write queue has this many operations, to leave room for clients' writes. */
const QUEUED_OPERATIONS_MAX = 16_384;
/**
 * At most this many pages are deleted together with an evicted collection, so that the deletes fit one log
 * frame even with the longest keys. `PageSweeper` deletes the remaining pages later.
 */
const PAGES_PER_VICTIM_MAX = 8_192;
const KEYS_PER_BATCH = 1_024;

export class EvictionPass {
  readonly #dependencies: EvictionDependencies;
  readonly #options: PassOptions;

  constructor(dependencies: EvictionDependencies, options: PassOptions) {
    this.#dependencies = dependencies;
    this.#options = options;
  }

  /** Resolves only once SQLite has applied the deletes, or the next pass would start from the old size. */
  async run(): Promise<PassOutcome> {
    const { table } = this.#dependencies;
    const { bound, signal } = this.#options;
    const { samples, evictableBytes, ...spared } = await this.#survey();
    const { boundBytes } = bound;
    const roomBytes = isCrowded(bound, spared)
      ? CROWDED_ROOM_SHARE * boundBytes
      : boundBytes - spared.sparedBytes;
    if (evictableBytes <= roomBytes) return { ...spared, hadVictims: false };
    const excessBytes = evictableBytes - roomBytes + HEADROOM_SHARE * boundBytes;
    await this.#sweep(lsnCovering(samples, excessBytes) ?? table.applied.lsn);
    await table.appliedThrough(table.visible.lsn, signal);
    return { ...spared, hadVictims: true };
  }

  async #survey(): Promise<SparedKeys & Pick<EvictionSlice, 'samples' | 'evictableBytes'>> {
    const total = { samples: [] as AgeSample[], evictableBytes: 0, sparedBytes: 0, shortLivedBytes: 0 };
    for await (const slice of this.#slices({ bytesPerSample: this.#options.usedBytes / SAMPLE_COUNT })) {
      total.samples.push(...slice.samples);
      total.evictableBytes += slice.evictableBytes;
      total.sparedBytes += slice.sparedBytes;
      total.shortLivedBytes += slice.shortLivedBytes;
    }
    return total;
  }

  /** The scan continues while deletes wait for the disk. Otherwise clients could outpace eviction. */
  async #sweep(victimsThroughLsn: number): Promise<void> {
    const { writes } = this.#dependencies;
    let deleting: Promise<unknown> = Promise.resolve();
    for await (const { victims, foundAtLsn } of this.#slices({ victimsThroughLsn })) {
      if (writes.queueOperations >= QUEUED_OPERATIONS_MAX) await deleting;
      deleting = Promise.all([deleting, ...batchesOf(victims).map((keys) => this.#delete(keys, foundAtLsn))]);
      // Avoid an unhandled rejection. The next `await deleting` throws the error.
      deleting.catch(() => {});
    }
    await deleting;
  }

  async *#slices(
    asked: Pick<EvictionSliceRequest, 'bytesPerSample' | 'victimsThroughLsn'>,
  ): AsyncGenerator<EvictionSlice & { readonly foundAtLsn: number }> {
    const { store, table } = this.#dependencies;
    const { bound, signal } = this.#options;
    const { prefix, evictsAll, sparedTtlMs = SPARED_TTL_MS } = bound;
    for (let bounds = boundsOf({ prefix }); ;) {
      signal.throwIfAborted();
      const foundAtLsn = table.applied.lsn;
      const slice = await store.scan('evictionSlice', {
        bounds,
        nowMs: table.nowMs(),
        evictsAll,
        sparedTtlMs,
        ...asked,
      });
      yield { ...slice, foundAtLsn };
      if (slice.next === undefined) return;
      bounds = boundsOf({ prefix, after: slice.next });
    }
  }

  /** Evicts the keys atomically. A key written since `foundAtLsn` is kept, and so are its pages. */
  async #delete(keys: readonly string[], foundAtLsn: number): Promise<void> {
    const { table, writes, clock } = this.#dependencies;
    const { signal, onEvicted } = this.#options;
    const operations = keys.map((key) => ({ kind: 'delete', key, requestId: NO_REQUEST }) as const);
    const shouldWrite = (key: string): boolean => !signal.aborted && !table.hasChanged(key, foundAtLsn);
    const attempt = (): Promise<GuardedOutcome> => commitGuarded(writes, { operations, shouldWrite });
    const { written } = await whileOverloaded(clock, attempt, signal);
    onEvicted(written.filter(({ key }) => !isPageKey(key)).length);
  }
}

export function isCrowded({ boundBytes }: EvictionBound, { sparedBytes }: SparedKeys): boolean {
  return sparedBytes > CROWDED_SHARE * boundBytes;
}

/** Returns the lowest cut-off LSN that frees `wantedBytes`, or undefined if the samples amount to less. */
function lsnCovering(samples: readonly AgeSample[], wantedBytes: number): number | undefined {
  let coveredBytes = 0;
  for (const [lsn, bytes] of samples.toSorted(([one], [other]) => one - other)) {
    coveredBytes += bytes;
    if (coveredBytes >= wantedBytes) return lsn;
  }
  return undefined;
}

/** A large collection's root and its pages stay in one batch. */
function batchesOf(victims: readonly Victim[]): readonly (readonly string[])[] {
  const batches: string[][] = [];
  for (const { key, pageKeys } of victims) {
    if ((batches.at(-1)?.length ?? Infinity) >= KEYS_PER_BATCH) batches.push([]);
    batches.at(-1)!.push(key, ...pageKeys.slice(0, PAGES_PER_VICTIM_MAX));
  }
  return batches;
}
