/**
 * Brings the keys under one prefix below their bound, by evicting those with the oldest writes.
 *
 * The table has no index by LSN, so a round reads the prefix twice, in short slices:
 *
 *   survey   weighs the keys, and samples their LSNs. The samples tell through which LSN keys have to go
 *   sweep    deletes those keys as it finds them
 *
 * Neither keeps a list of keys. So one round removes an excess of any size, and faster writers only make the
 * rounds larger.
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
} from '../../storage/table/eviction-slice.ts';
import type { Store } from '../../storage/table/store.ts';
import type { VisibleTable } from '../../storage/table/visible-table.ts';
import type { GroupCommit } from '../group-commit.ts';
import { type GuardedOutcome, commitGuarded } from '../guarded-commit.ts';

export interface EvictionParts {
  readonly store: Pick<Store, 'evictionSlice'>;
  readonly table: Pick<
    VisibleTable,
    'visible' | 'applied' | 'unappliedBytes' | 'keepBacklogShort' | 'appliedThrough' | 'hasChanged' | 'nowMs'
  >;
  readonly groupCommit: Pick<GroupCommit, 'execute' | 'queueOperations'>;
  readonly clock: Clock;
}

export interface RoundOptions {
  readonly bound: EvictionBound;
  /** What the meter shows at the start of the round. */
  readonly usedBytes: number;
  readonly signal: AbortSignal;
  readonly onEvicted: (keyCount: number) => void;
}

/** The live keys that may not go. */
export type SparedKeys = Pick<EvictionSlice, 'sparedBytes' | 'shortLivedBytes'>;

export interface RoundOutcome extends SparedKeys {
  /** False if the round has found nothing to evict. */
  readonly hadVictims: boolean;
}

/** A round frees this share of the bound in addition to the excess, so that one scan serves many writes. */
export const HEADROOM_SHARE = 0.05;

/**
 * If spared keys take more than this share of a bound, keeping the bound would wipe out all other keys. Those then
 * get `CROWDED_ROOM_SHARE` of the bound, on top of the spared keys.
 */
const CROWDED_SHARE = 0.9;
const CROWDED_ROOM_SHARE = 0.5;

const SAMPLE_COUNT = 16_384;
/** A sweep adds no deletes to a write queue of this length, so that the queue keeps its room for clients. */
const QUEUED_OPERATIONS_MAX = 16_384;
/** So many of the longest keys fit into a frame. Further pages of a collection are left behind as orphans. */
const PAGES_PER_VICTIM_MAX = 8_192;
const KEYS_PER_BATCH = 1_024;

export class EvictionRound {
  readonly #parts: EvictionParts;
  readonly #options: RoundOptions;

  constructor(parts: EvictionParts, options: RoundOptions) {
    this.#parts = parts;
    this.#options = options;
  }

  /** Resolves once SQLite has the deletes. Until then the meter shows the same excess, which would go twice. */
  async run(): Promise<RoundOutcome> {
    const { table } = this.#parts;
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

  /** The scan goes on while deletes wait for the disk. With one batch for each sync, clients could outrun it. */
  async #sweep(victimsThroughLsn: number): Promise<void> {
    const { groupCommit } = this.#parts;
    let deleting: Promise<unknown> = Promise.resolve();
    for await (const { victims, foundAtLsn } of this.#slices({ victimsThroughLsn })) {
      if (groupCommit.queueOperations >= QUEUED_OPERATIONS_MAX) await deleting;
      deleting = Promise.all([deleting, ...batchesOf(victims).map((keys) => this.#delete(keys, foundAtLsn))]);
      // A failure is thrown at the next wait.
      deleting.catch(() => {});
    }
    await deleting;
  }

  async *#slices(
    asked: Pick<EvictionSliceRequest, 'bytesPerSample' | 'victimsThroughLsn'>,
  ): AsyncGenerator<EvictionSlice & { readonly foundAtLsn: number }> {
    const { store, table } = this.#parts;
    const { bound, signal } = this.#options;
    const { prefix, evictsAll, sparedTtlMs = SPARED_TTL_MS } = bound;
    for (let bounds = boundsOf({ prefix }); ;) {
      signal.throwIfAborted();
      const foundAtLsn = table.applied.lsn;
      const slice = await store.evictionSlice({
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

  /** Deletes the keys in one frame, except those that were written after `foundAtLsn`. A head that stays keeps its pages. */
  async #delete(keys: readonly string[], foundAtLsn: number): Promise<void> {
    const { table, groupCommit, clock } = this.#parts;
    const { signal, onEvicted } = this.#options;
    const operations = keys.map((key) => ({ kind: 'delete', key, requestId: NO_REQUEST }) as const);
    const shouldWrite = (key: string): boolean => !signal.aborted && !table.hasChanged(key, foundAtLsn);
    const attempt = (): Promise<GuardedOutcome> => commitGuarded(groupCommit, { operations, shouldWrite });
    const { written } = await whileOverloaded(clock, attempt, signal);
    onEvicted(written.filter(({ key }) => !isPageKey(key)).length);
  }
}

/** Returns true if the spared keys leave too little of the bound to the other keys, so that it is not kept. */
export function isCrowded({ boundBytes }: EvictionBound, { sparedBytes }: SparedKeys): boolean {
  return sparedBytes > CROWDED_SHARE * boundBytes;
}

/** Returns the LSN through which the oldest keys add up to `wantedBytes`, or undefined if all are too few. */
function lsnCovering(samples: readonly AgeSample[], wantedBytes: number): number | undefined {
  let coveredBytes = 0;
  for (const [lsn, bytes] of samples.toSorted(([one], [other]) => one - other)) {
    coveredBytes += bytes;
    if (coveredBytes >= wantedBytes) return lsn;
  }
  return undefined;
}

/** Divides the keys of the victims into batches. A head and its pages stay together. */
function batchesOf(victims: readonly Victim[]): readonly (readonly string[])[] {
  const batches: string[][] = [];
  for (const { key, pageKeys } of victims) {
    if ((batches.at(-1)?.length ?? Infinity) >= KEYS_PER_BATCH) batches.push([]);
    batches.at(-1)!.push(key, ...pageKeys.slice(0, PAGES_PER_VICTIM_MAX));
  }
  return batches;
}
