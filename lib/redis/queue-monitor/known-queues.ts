import { LIMITS } from '../../base/limits.ts';
import { countMembers, markedTypeOf } from '../../protocol/collection-mark.ts';
import { boundsOf } from '../../protocol/key-range.ts';
import type { Queue, QueueType, QueuesDocument } from '../../protocol/queues-document.ts';
import { type Clock, sleep } from '../../env/time/clock.ts';
import type { Engine } from '../../storage/engine.ts';
import type { ListedKey } from '../../storage/table/read/scans.ts';

export type NamedQueue = Pick<Queue, 'key' | 'type'>;
/** Returns true if a list, sorted set or stream is a job queue. */
export type QueueTest = (candidate: NamedQueue) => boolean;

/**
 * The report of queue lengths lists up to this many of the longest job queues. Lists, sorted sets and streams
 * that are not job queues don't count towards this limit.
 */
export const QUEUES_MAX = 100;
/**
 * Besides job queues, the report of queue lengths shows the longest other lists, sorted sets and streams. It
 * shows at most this many of each type, because an application may have, say, a list for every user.
 */
const KEPT_MAX: Readonly<Record<QueueType, number>> = { list: 30, zset: 15, stream: 15 };
/**
 * To find the longest queues, the node tracks the lists, sorted sets and streams that clients write. Once it
 * tracks this many keys, a write adds its key only if the key is a job queue, so that other collections can't
 * crowd out the queues. At twice this many, writes add no more keys.
 */
const CANDIDATES_MAX = 400;
/**
 * A queue's key is deleted when its last job is popped. The queue statistics still show the queue for this
 * long, with length 0, so that it does not vanish between jobs.
 */
const EMPTY_MS = 300_000;
/**
 * To limit its load, the key scan pauses after each page of results for this multiple of the time that the
 * page took.
 */
const PAUSE_FACTOR = 3;
const PAGE = {
  pages: 'hidden',
  detail: 'type',
  limit: LIMITS.listedKeys,
  bytesMax: LIMITS.readBytesMax,
  nowMs: undefined,
  isReverse: false,
  delimiter: undefined,
} as const;

/**
 * Tracks the longest queues under one key prefix. The constructor starts a background scan for existing
 * queues.
 */
export class KnownQueues {
  /** Resolves when the initial scan for queues has finished or failed. */
  readonly searched: Promise<unknown>;
  readonly #engine: Engine;
  readonly #clock: Clock;
  readonly #isQueue: QueueTest;
  /** The tracked queues by key, each with the time at which it was last seen to exist. */
  readonly #known = new Map<string, { readonly type: QueueType; readonly seenMs: number }>();
  readonly #ending = new AbortController();
  #search: 'running' | 'done' | { readonly error: unknown } = 'running';

  constructor(engine: Engine, prefix: string, clock: Clock, isQueue: QueueTest) {
    this.#engine = engine;
    this.#clock = clock;
    this.#isQueue = isQueue;
    this.searched = this.#searchUnder(prefix).then(
      () => (this.#search = 'done'),
      (error: unknown) => (this.#search = { error }),
    );
  }

  noteWrite({ key, type }: NamedQueue): void {
    const { size } = this.#known;
    if (size < CANDIDATES_MAX || (size < 2 * CANDIDATES_MAX && this.#isQueue({ key, type }))) {
      this.#known.set(key, { type, seenMs: this.#clock.monotonicMs() });
    }
  }

  /**
   * Returns the current lengths of the tracked queues.
   * @param shown queues to report even if they are empty. A busy queue can be empty all the time: if a
   *   waiting BRPOP takes each job as it is pushed, the list is never stored.
   * @throws the error of the initial scan for queues, if that scan has failed.
   */
  measure(shown: readonly NamedQueue[]): QueuesDocument {
    if (typeof this.#search === 'object') throw this.#search.error;
    for (const { key, type } of shown) this.#known.set(key, { type, seenMs: this.#clock.monotonicMs() });
    const queues = this.#keepLongest(new Set(shown.map(({ key }) => key)));
    return { queues, isSearching: this.#search === 'running' };
  }

  endSearch(): void {
    this.#ending.abort();
  }

  async #searchUnder(prefix: string): Promise<void> {
    const { store, table } = this.#engine;
    const { signal } = this.#ending;
    await table.appliedOrFull(table.visible.lsn, signal);
    for (let bounds = boundsOf({ prefix }); ;) {
      const beganMs = this.#clock.monotonicMs();
      const { entries, isLast } = await store.scan('keyPage', { ...PAGE, prefix, bounds });
      signal.throwIfAborted();
      const found = longestOf(entries.flatMap(queueIn), this.#isQueue);
      for (const { key, type } of found) this.#known.set(key, { type, seenMs: beganMs });
      if (found.length > 0) this.#keepLongest();
      if (isLast) return;
      bounds = boundsOf({ prefix, after: entries.at(-1)!.key });
      await sleep(this.#clock, PAUSE_FACTOR * (this.#clock.monotonicMs() - beganMs), signal);
    }
  }

  /**
   * Reads the current length of each known queue. Returns the longest queues (`longestOf` decides how many),
   * and forgets the rest.
   * @param shownKeys queues to keep and return even if they are short or empty.
   */
  #keepLongest(shownKeys: ReadonlySet<string> = new Set()): readonly Queue[] {
    const nowMs = this.#clock.monotonicMs();
    const current = [...this.#known].flatMap(([key, { type: knownType, seenMs }]) => {
      const row = this.#engine.table.get(key);
      if (row === undefined) {
        return nowMs - seenMs < EMPTY_MS ? [{ key, type: knownType, length: 0, seenMs }] : [];
      }
      if (row.expiresAtMs !== null || typeof row.value !== 'string') return [];
      const type = markedTypeOf(row.value);
      return isQueueType(type) ? [{ key, type, length: countMembers(row.value), seenMs: nowMs }] : [];
    });
    const kept = new Set([
      ...longestOf(current, this.#isQueue),
      ...current.filter(({ key }) => shownKeys.has(key)),
    ]);
    this.#known.clear();
    for (const { key, type, seenMs } of kept) this.#known.set(key, { type, seenMs });
    return Array.from(kept, ({ key, type, length }) => ({ key, type, length }));
  }
}

function isQueueType(type: string | undefined): type is QueueType {
  return type !== undefined && Object.hasOwn(KEPT_MAX, type);
}

function queueIn({ key, summary, expiresAtMs }: ListedKey): readonly Queue[] {
  if (summary === undefined || summary.type === 'string' || expiresAtMs !== null) return [];
  return isQueueType(summary.type) ? [{ key, type: summary.type, length: summary.members }] : [];
}

function longestOf<Each extends Queue>(queues: readonly Each[], isQueue: QueueTest): readonly Each[] {
  const sorted = queues.toSorted((one, other) => other.length - one.length);
  const byKind = Map.groupBy(sorted, (each) => (isQueue(each) ? 'queue' : each.type));
  return [...byKind].flatMap(([kind, some]) => some.slice(0, kind === 'queue' ? QUEUES_MAX : KEPT_MAX[kind]));
}
