/**
 * Measures for how long each queue has had waiting jobs while none was dequeued.
 *
 * The timers are updated from the node's committed writes, so they see changes from every source, including
 * gateways, imports and undos. The timer of a list or sorted set restarts when it gets shorter, unless the
 * writer then reports that it has only discarded jobs. So a writer that reports nothing, such as an
 * import, raises no false alarm. The timer of a stream's consumer group restarts when its last delivered id
 * changes, so trimming the stream does not count as a dequeue. An empty queue has no timer.
 */
import type { Clock } from '../../env/time/clock.ts';
import { countMembers, groupsBehindIn } from '../../protocol/collection-mark.ts';
import { OperationCursor } from '../../protocol/operation-codec.ts';
import type { Batch } from '../../protocol/operation.ts';
import type { QueueType } from '../../protocol/queues-document.ts';
import type { Engine } from '../../storage/engine.ts';
import type { NamedQueue, QueueTest } from './known-queues.ts';
import { queueTypeIn } from './queue-census.ts';

type LsnRange = Pick<Batch, 'firstLsn' | 'lastLsn'>;

interface GroupTimer {
  readonly lastId: string;
  readonly sinceMs: number;
}

interface QueueTimer {
  readonly type: QueueType;
  readonly length: number;
  /**
   * The time since which the queue has had waiting jobs but no dequeue. A stream has one such time per
   * consumer group, and this is the earliest of them.
   */
  readonly sinceMs: number;
  /** Set if the latest commit has restarted the timer: that commit's LSNs, and the former `sinceMs`. */
  readonly restart?: (LsnRange & { readonly sinceMs: number }) | undefined;
  /**
   * For a stream: since when each consumer group has had new entries without reading any. Groups that have
   * read everything are omitted. The map's keys are the JSON-encoded group names.
   */
  readonly groups?: ReadonlyMap<string, GroupTimer>;
}

const TIMERS_MAX = 10_000;

export class StallTimers {
  readonly stop: () => void;
  readonly #engine: Engine;
  readonly #clock: Clock;
  readonly #isQueue: QueueTest;
  readonly #start: { readonly lsn: number; readonly epoch: number | undefined; readonly timeMs: number };
  readonly #timers = new Map<string, QueueTimer>();

  constructor(engine: Engine, clock: Clock, isQueue: QueueTest) {
    this.#engine = engine;
    this.#clock = clock;
    this.#isQueue = isQueue;
    const epoch = engine.history.current?.number;
    this.#start = { lsn: engine.table.visible.lsn, epoch, timeMs: clock.monotonicMs() };
    this.stop = engine.committer.onCommitted((batches) => batches.forEach((batch) => this.#note(batch)));
  }

  /**
   * Returns true if these timers are still valid for `engine`, the node's current storage engine. They become
   * invalid when the primary changes, or when the node replaces all its data, for example with a snapshot.
   */
  follows(engine: Engine | undefined): boolean {
    return engine === this.#engine && engine.history.current?.number === this.#start.epoch;
  }

  /** Returns the queues under a prefix that have waiting jobs. The one that has stalled longest comes first. */
  stalledUnder(prefix: string): readonly NamedQueue[] {
    return [...this.#timers]
      .filter(([key]) => key.startsWith(prefix))
      .sort(([, one], [, other]) => one.sinceMs - other.sinceMs)
      .map(([key, { type }]) => ({ key, type }));
  }

  /**
   * Returns a timer that tells since when the queue has had jobs without a worker taking any. Returns
   * undefined if no job waits. If the queue has not been written since this object was created, the true time
   * is unknown, so the timer starts at this object's creation.
   */
  timerOf(queue: NamedQueue): QueueTimer | undefined {
    const row = this.#engine.table.get(queue.key);
    if (typeof row?.value !== 'string') return undefined;
    if (!this.#timers.has(queue.key)) {
      this.#update(queue, row.value, undefined, row.lsn <= this.#start.lsn ? this.#start.timeMs : undefined);
    }
    return this.#timers.get(queue.key);
  }

  /** Takes back the restart by the commit that includes `lsn`, because that commit has taken no job. */
  noteDiscard(key: string, lsn: number): void {
    const timer = this.#timers.get(key);
    if (timer?.restart === undefined || lsn < timer.restart.firstLsn || lsn > timer.restart.lastLsn) return;
    this.#timers.set(key, { ...timer, sinceMs: timer.restart.sinceMs });
  }

  /**
   * Each job queue has a timer that measures how long its jobs have waited without a dequeue. This method
   * deletes the timers of keys that the `isQueue` callback no longer classifies as job queues.
   */
  prune(): void {
    for (const [key, { type }] of this.#timers) if (!this.#isQueue({ key, type })) this.#timers.delete(key);
  }

  #note(batch: Batch): void {
    const { payload } = batch;
    const operation = new OperationCursor(payload);
    while (operation.next()) {
      const type = queueTypeIn(operation, payload);
      if (type === undefined && (operation.isPut || this.#timers.size === 0)) continue;
      const key = payload.toString('utf8', operation.keyStart, operation.valueStart);
      if (type === undefined) this.#timers.delete(key);
      else if (this.#timers.has(key) || this.#isQueue({ key, type })) {
        this.#update({ key, type }, payload.toString('utf8', operation.valueStart, operation.end), batch);
      }
    }
  }

  #update(
    { key, type }: NamedQueue,
    stored: string,
    commit: LsnRange | undefined,
    changedMs = this.#clock.monotonicMs(),
  ): void {
    const earlier = this.#timers.get(key);
    if (earlier === undefined && this.#timers.size >= TIMERS_MAX) return;
    const length = countMembers(stored);
    if (type !== 'stream') {
      const sinceMs = earlier?.sinceMs ?? changedMs;
      const isShortened = commit !== undefined && length < (earlier?.length ?? 0);
      const restart = isShortened
        ? { firstLsn: commit.firstLsn, lastLsn: commit.lastLsn, sinceMs }
        : undefined;
      this.#timers.set(key, { type, length, sinceMs: isShortened ? changedMs : sinceMs, restart });
      return;
    }
    const groups = new Map<string, GroupTimer>();
    let sinceMs = changedMs;
    for (const [name, lastId] of length === 0 ? [] : groupsBehindIn(stored)) {
      const known = earlier?.groups?.get(name);
      const timer = known?.lastId === lastId ? known : { lastId, sinceMs: changedMs };
      groups.set(name, timer);
      sinceMs = Math.min(sinceMs, timer.sinceMs);
    }
    if (groups.size === 0) this.#timers.delete(key);
    else this.#timers.set(key, { type, length, sinceMs, groups });
  }
}
