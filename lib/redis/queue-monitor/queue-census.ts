/**
 * Reports the lengths of the job queues under a prefix, and of the longest other lists, sorted sets and
 * streams. It ignores keys with a TTL.
 *
 * There is no index by value type. So the first request for a prefix starts one scan of its keys, and from
 * then on new queues are discovered from commits. Later requests read only the known queues. The tracking
 * stops ten minutes after the last request.
 */
import { typeMarkOf } from '../../protocol/collection-mark.ts';
import { OperationCursor } from '../../protocol/operation-codec.ts';
import type { Batch } from '../../protocol/operation.ts';
import type { QueueType, QueuesDocument } from '../../protocol/queues-document.ts';
import type { Clock, Timer } from '../../env/time/clock.ts';
import type { Engine } from '../../storage/engine.ts';
import { KnownQueues, type NamedQueue, type QueueTest } from './known-queues.ts';

const IDLE_MS = 600_000;
const PREFIXES_MAX = 64;
const TYPE_MARKS = (['list', 'zset', 'stream'] as const).map((type) => ({
  type,
  mark: Buffer.from(typeMarkOf(type)),
}));

export class QueueCensus {
  readonly #clock: Clock;
  readonly #isQueue: QueueTest;
  /**
   * The queues found under each key prefix that was passed to `measure`. The Map is an LRU cache: its first
   * entry is dropped when it has more than `PREFIXES_MAX`.
   */
  readonly #byPrefix = new Map<string, KnownQueues>();
  #followed: { readonly engine: Engine; readonly stop: () => void } | undefined;
  #idleTimer: Timer | undefined;

  constructor(clock: Clock, isQueue: QueueTest) {
    this.#clock = clock;
    this.#isQueue = isQueue;
  }

  /** Resolves when the running scans for existing queues have ended. */
  async untilSearched(): Promise<void> {
    await Promise.all(Array.from(this.#byPrefix.values(), ({ searched }) => searched));
  }

  /** Forgets all tracked queues, so that the next call of `measure` starts a new scan. */
  reset(): void {
    for (const prefix of this.#byPrefix.keys()) this.#forget(prefix);
    this.#followed?.stop();
    this.#followed = undefined;
  }

  /**
   * Returns the lengths of the queues under a prefix.
   * @throws the error of a failed key scan. The next call starts a new scan.
   */
  measure(engine: Engine, prefix: string, shown: readonly NamedQueue[]): QueuesDocument {
    this.#follow(engine);
    const known = this.#byPrefix.get(prefix) ?? new KnownQueues(engine, prefix, this.#clock, this.#isQueue);
    this.#byPrefix.delete(prefix);
    const queues = known.measure(shown);
    this.#byPrefix.set(prefix, known);
    if (this.#byPrefix.size > PREFIXES_MAX) this.#forget(this.#byPrefix.keys().next().value!);
    return queues;
  }

  /**
   * Watches committed writes to discover new job queues. The watch ends `IDLE_MS` after the last call.
   *
   * A node gets a new storage engine when it replaces all its data. So if `engine` has changed, this method
   * forgets the queues that it has found so far.
   */
  #follow(engine: Engine): void {
    if (this.#followed?.engine !== engine) this.reset();
    this.#followed ??= {
      engine,
      stop: engine.committer.onCommitted((batches) => batches.forEach((batch) => this.#note(batch))),
    };
    this.#idleTimer?.cancel();
    this.#idleTimer = this.#clock.setTimer(IDLE_MS, () => this.reset());
  }

  #note({ payload }: Batch): void {
    const operation = new OperationCursor(payload);
    while (operation.next()) {
      const type = queueTypeIn(operation, payload);
      if (type === undefined) continue;
      const key = payload.toString('utf8', operation.keyStart, operation.valueStart);
      for (const [prefix, known] of this.#byPrefix) {
        if (key.startsWith(prefix)) known.noteWrite({ key, type });
      }
    }
  }

  #forget(prefix: string): void {
    this.#byPrefix.get(prefix)!.endSearch();
    this.#byPrefix.delete(prefix);
  }
}

/**
 * If the operation writes a possible job queue (a list, sorted set or stream without a TTL), returns its
 * type. A stored collection begins with a type marker. Comparing one byte of that marker first quickly rules
 * out most other values.
 */
export function queueTypeIn(operation: OperationCursor, payload: Buffer): QueueType | undefined {
  const { valueStart, end } = operation;
  if (payload[valueStart + 2] !== TYPE_MARKS[0]!.mark[2]) return undefined;
  if (!operation.isPut || operation.isPagePut || operation.expiresAtMs !== null) return undefined;
  for (const { type, mark } of TYPE_MARKS) {
    if (mark.compare(payload, valueStart, Math.min(end, valueStart + mark.length)) === 0) return type;
  }
  return undefined;
}
