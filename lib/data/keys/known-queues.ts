import { LIMITS } from '../../base/limits.ts';
import { countMembers, isSequenceType } from '../../protocol/collection-mark.ts';
import { boundsOf } from '../../protocol/key-range.ts';
import { isSequence } from '../../protocol/queue-warning.ts';
import type { QueueLength, QueuesDocument } from '../../protocol/queues-document.ts';
import { type Clock, sleep } from '../../env/time/clock.ts';
import type { Engine } from '../../storage/engine.ts';
import type { ListedKey } from '../../storage/table/store.ts';

/** A site may have a list for each of its users, so only this many queues are kept, the longest. */
const KEPT_MAX = 30;
/** Between two measurements, writes can bring the queues up to this number. */
const CANDIDATES_MAX = 200;
/** An empty list has no row. It still counts as a queue for this long, because the next job brings it back. */
const EMPTY_MS = 300_000;
/** The search pauses this many times as long as each of its pages took. */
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

/** The longest queues under one prefix. A search for those that exist already begins at once. */
export class KnownQueues {
  readonly #engine: Engine;
  readonly #clock: Clock;
  /** The time at which each queue was last seen to exist. */
  readonly #seenMs = new Map<string, number>();
  readonly #ending = new AbortController();
  #search: 'running' | 'done' | { readonly error: unknown } = 'running';

  constructor(engine: Engine, prefix: string, clock: Clock) {
    this.#engine = engine;
    this.#clock = clock;
    this.#searchUnder(prefix).then(
      () => (this.#search = 'done'),
      (error: unknown) => (this.#search = { error }),
    );
  }

  noteWrite(key: string): void {
    if (this.#seenMs.size < CANDIDATES_MAX) this.#seenMs.set(key, this.#clock.monotonicMs());
  }

  /** @throws the error of the search, if it has failed. */
  measure(): QueuesDocument {
    if (typeof this.#search === 'object') throw this.#search.error;
    return { queues: this.#keepLongest(), isSearching: this.#search === 'running' };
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
      const { entries, isLast } = await store.keyPage({ ...PAGE, prefix, bounds });
      signal.throwIfAborted();
      const found = longestOf(entries.flatMap(queueIn));
      for (const { key } of found) this.#seenMs.set(key, beganMs);
      if (found.length > 0) this.#keepLongest();
      if (isLast) return;
      bounds = boundsOf({ prefix, after: entries.at(-1)!.key });
      await sleep(this.#clock, PAUSE_FACTOR * (this.#clock.monotonicMs() - beganMs), signal);
    }
  }

  /** Reads the known queues, and forgets all but those that it returns. */
  #keepLongest(): readonly QueueLength[] {
    const nowMs = this.#clock.monotonicMs();
    const current = [...this.#seenMs].flatMap(([key, seenMs]) => {
      const row = this.#engine.table.get(key);
      if (row === undefined) return nowMs - seenMs < EMPTY_MS ? [{ key, length: 0, seenMs }] : [];
      const isQueue = row.expiresAtMs === null && isSequence(row.value);
      return isQueue ? [{ key, length: countMembers(row.value as string), seenMs: nowMs }] : [];
    });
    const kept = longestOf(current);
    this.#seenMs.clear();
    for (const { key, seenMs } of kept) this.#seenMs.set(key, seenMs);
    return kept.map(({ key, length }) => ({ key, length }));
  }
}

function queueIn({ key, summary, expiresAtMs }: ListedKey): readonly QueueLength[] {
  if (summary === undefined || summary.type === 'string' || expiresAtMs !== null) return [];
  return isSequenceType(summary.type) ? [{ key, length: summary.members }] : [];
}

function longestOf<Queue extends QueueLength>(queues: readonly Queue[]): readonly Queue[] {
  return queues.toSorted((one, other) => other.length - one.length).slice(0, KEPT_MAX);
}
