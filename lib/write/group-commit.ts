/**
 * The primary's write queue. Writes are synced to disk in groups. During the sync of one group, new writes
 * collect for the next group.
 *
 * Unconditional puts are queued already encoded for the log (`QueuedPuts`). Other writes, such as a
 * compare-and-swap, must first be checked against the current data (`QueuedOperations`). A `WriteGroup` takes
 * both kinds from the queue in order, until the group is full.
 */
import type { EpochRef } from '../protocol/epoch-history.ts';
import { Broadcast } from '../base/async/broadcast.ts';
import { ShiplogError, assert, isDiskFull, isShiplogError, messageOf } from '../base/errors.ts';
import { KIB, LIMITS, MIB } from '../base/limits.ts';
import type { PutOperation } from '../protocol/operation.ts';
import { encodeOperations, encodedPutSize } from '../protocol/operation-codec.ts';
import { SpareMemory } from '../base/spare-memory.ts';
import { type Clock, nextTurn } from '../env/time/clock.ts';
import type { Logger } from '../env/observe/logger.ts';
import type { Metrics } from '../env/observe/metrics.ts';
import type { Committer } from '../storage/committer.ts';
import type { DiskShortage } from '../storage/disk-reserve.ts';
import { isLargeFrame } from '../storage/wal/frame.ts';
import type { FrameSource } from '../storage/wal/wal.ts';
import {
  type CommitRequest,
  type OperationsCommit,
  type PlainSetCommit,
  type PutsCommit,
  callbacksOf,
} from './commit-request.ts';
import { type ReadKeys, UnshownFills } from './fills/unshown-fills.ts';
import { PlainSets } from './plain-sets.ts';
import { QueuedOperations, checkBatchSize } from './queued-operations.ts';
import { QueuedPuts } from './queued-puts.ts';
import { type QueueEntry, type WriteGroupOptions, WriteGroup } from './write-group.ts';

export interface GroupCommitOptions extends WriteGroupOptions {
  readonly committer: Committer;
  readonly clock: Clock;
  readonly metrics: Metrics;
  readonly logger: Logger;
  /** Returns the epoch in which this node may write now, or undefined if it is not the primary. */
  readonly writableEpoch: () => EpochRef | undefined;
  /**
   * Returns the size limit of the queue. The limit may change while the node runs, so every write calls this.
   */
  readonly queueBytesMax: () => number;
  /**
   * Checks for low disk space before a group commit. Returns undefined if there is clearly enough space.
   * Otherwise it measures the free space again, and returns a promise for the result.
   */
  readonly diskShortage?: () => Promise<DiskShortage> | undefined;
}

/**
 * Before a disk sync, the queue waits for more writes, so that they can share the sync. The wait lasts at
 * most this many turns of the event loop. Under load, these turns take less than a millisecond in total.
 */
const GATHER_TURNS_MAX = 8;
/**
 * Once this many bytes are queued, they are written to disk without waiting for more writes to share the
 * sync. At this size the fixed cost of a sync hardly matters, so waiting would only leave the disk idle.
 */
const GATHER_BYTES_MAX = 256 * KIB;
/**
 * Asynchronous cache writes are already acknowledged, so their disk sync is delayed this long to let more
 * writes share it (see fills/README.md).
 */
const FILL_PAUSE_MS = 20;
/**
 * If the write queue exceeds these limits, cache writes are acknowledged only after their disk sync. That
 * limits how many acknowledged writes a failover can lose.
 */
const FILL_QUEUE_BYTES_MAX = 4 * MIB;
const FILL_QUEUE_OPERATIONS_MAX = 1_024;
const WARNING_INTERVAL_MS = 60_000;

export class GroupCommit {
  readonly #options: GroupCommitOptions;
  /**
   * A pool of reusable buffers for encoded writes. It must hold enough for the writes that are being synced
   * to disk, plus the writes that queue up meanwhile.
   */
  readonly #spare = new SpareMemory(3 * LIMITS.groupBytesMax);
  #queue: QueueEntry[] = [];
  #queueBytes = 0;
  #queueOperations = 0;
  /** The group of writes that is being synced to disk. */
  #committing: WriteGroup | undefined;
  /**
   * True if the queued writes must be committed without delay, for example because a client waits for a
   * reply. If they were all acknowledged in advance (asynchronous cache writes), the commit can wait for more
   * writes to share its disk sync.
   */
  #isAwaited = false;
  readonly #unshownFills = new UnshownFills<QueueEntry>();
  #endPause: (() => void) | undefined;
  #isRunning = false;
  #isClosed = false;
  /**
   * The state of a nearly full disk, or undefined if the disk has room. The write queue updates this field
   * before each group commit.
   */
  #shortage: DiskShortage | undefined;
  #nextWarningMs = Number.NEGATIVE_INFINITY;
  readonly #becameIdle = new Broadcast();
  /**
   * The pending callbacks of `whenFlushed`. Each waits for `last`, the newest write that was queued when the
   * callback was registered.
   */
  #flushWaiters: { readonly last: QueueEntry | undefined; readonly callback: () => void }[] = [];

  constructor(options: GroupCommitOptions) {
    this.#options = options;
  }

  get queueBytes(): number {
    return this.#queueBytes;
  }

  get queueOperations(): number {
    return this.#queueOperations;
  }

  /**
   * Queues a write. The result is reported once the write is synced, or earlier if there is nothing to write.
   * This method does not throw. It passes a ShiplogError to `onFailed` instead:
   * - `overloaded`, `stopping`, `not-primary`, `disk-full`, `batch-too-large`, `quota-exceeded`,
   *   `outdated-member`, `damages-collection`, `evictable-queue`: nothing was written.
   * - `outcome-unknown`: the write may or may not survive.
   */
  execute(write: CommitRequest): void {
    try {
      if (write.kind === 'plain-set') this.#queuePlainSet(write);
      else this.#queueEntry(entryOf(write));
    } catch (error) {
      callbacksOf(write).onFailed(error);
    }
  }

  #queuePlainSet(set: PlainSetCommit): void {
    const { table, committer } = this.#options;
    const expiresAtMs = set.ttlMs === undefined ? undefined : table.nowMs() + set.ttlMs;
    const bytes = encodedPutSize(set.key, set.value, expiresAtMs);
    this.#admit(bytes, 1);
    const last = this.#queue.at(-1)?.commit;
    if (last instanceof PlainSets && last.takes(set, bytes)) return last.add(set, expiresAtMs, bytes);
    const sets = new PlainSets(set, bytes, committer, this.#spare);
    sets.add(set, expiresAtMs, bytes);
    this.#enqueue(new QueuedPuts(sets, sets));
    this.#hurry();
  }

  #queueEntry(entry: QueueEntry): void {
    const { commit, bytes, operationCount } = entry;
    if (commit.isBatch) this.#checkBatch(entry);
    this.#admit(bytes, operationCount);
    const isFill = this.#isFill(entry);
    this.#enqueue(entry);
    if (isFill) {
      this.#options.metrics.fills.increment();
      this.#unshownFills.add(commit.fill!.keys, entry);
      return commit.onResult({ outcome: 'accepted', isWritten: commit.fill!.keys.map(() => true) });
    }
    this.#hurry();
    // A client may ask for its response before the write is on disk. To respond already now, the primary must
    // be sure that it won't reject the write later, for example because of a full quota. So only a single put
    // without conditions is answered here. Other writes must first pass the checks in `WriteGroup`.
    if (commit.awaitsSync || commit.isBatch || !(entry instanceof QueuedPuts)) return;
    if (
      (commit.request ?? commit.reachedQuota ?? this.#shortage?.refusal) === undefined &&
      !entry.concernsPages
    ) {
      commit.onResult({ outcome: 'accepted', isWritten: [true] });
    }
  }

  #isFill({ commit: { fill, reachedQuota } }: QueueEntry): boolean {
    return (
      fill !== undefined &&
      (reachedQuota ?? this.#shortage?.refusal) === undefined &&
      this.#queueBytes <= FILL_QUEUE_BYTES_MAX &&
      this.#queueOperations <= FILL_QUEUE_OPERATIONS_MAX &&
      fill.isAllowed() &&
      !this.#isUnderWay(fill.keys)
    );
  }

  /** Returns true if a write of one of these keys is queued, or is being synced. */
  #isUnderWay(keys: readonly string[]): boolean {
    const wanted = new Set(keys);
    return (
      keys.some((key) => this.#committing?.unsyncedWriteOf(key) !== undefined) ||
      this.#queue.some((entry) => (entry.commit.fill?.keys ?? entry.keys()).some((key) => wanted.has(key)))
    );
  }

  /** @throws ShiplogError `batch-too-large`. */
  #checkBatch({ operationCount, bytes }: QueueEntry): void {
    checkBatchSize(operationCount, bytes);
    // A full write queue normally causes the error `overloaded`, which clients retry. A batch that is larger
    // than the whole queue would fail on every retry, so give it a permanent error. Only batches for which
    // `isLargeFrame` is true can be that large, even with the smallest configurable queue.
    const queueBytesMax = this.#options.queueBytesMax();
    if (isLargeFrame(bytes) && bytes > queueBytesMax) {
      throw new ShiplogError(
        'batch-too-large',
        `the operations take ${bytes} bytes, expected at most ${queueBytesMax} (--queue-bytes-max)`,
      );
    }
  }

  /**
   * Adds a write's size and operation count to the queue's totals, or refuses the write.
   * @throws ShiplogError `overloaded` if the queue is full, or `stopping` if the node is shutting down.
   */
  #admit(bytes: number, operations: number): void {
    if (this.#isClosed) throw new ShiplogError('stopping', 'this node is stopping; ask another one');
    if (
      this.#queueBytes + bytes > this.#options.queueBytesMax() ||
      this.#queueOperations + operations > LIMITS.queueOperationsMax
    ) {
      this.#options.metrics.writesRefused.increment();
      throw new ShiplogError(
        'overloaded',
        `${this.#queueOperations} writes with ${this.#queueBytes} bytes are waiting for the disk already`,
      );
    }
    this.#queueBytes += bytes;
    this.#queueOperations += operations;
  }

  #enqueue(entry: QueueEntry): void {
    this.#queue.push(entry);
    if (this.#isRunning) return;
    this.#isRunning = true;
    // Defer the commit, so that all requests that arrive in this turn of the event loop share one sync.
    this.#options.clock.defer(() => void this.#run());
  }

  async #run(): Promise<void> {
    while (this.#queue.length > 0) {
      if (!this.#isAwaited) await this.#pause();
      const checking = this.#options.diskShortage?.();
      this.#shortage = checking && (await checking);
      const epoch = this.#options.writableEpoch();
      if (epoch === undefined) {
        this.#rejectQueue(new ShiplogError('not-primary', 'this node is not the primary (any more)'));
        break;
      }
      const group = this.#formGroup();
      this.#committing = group;
      if (group.frames.length > 0) await this.#commit(group, epoch);
      this.#committing = undefined;
      this.#options.renewer?.endGroup();
      this.#noteFlushed();
      await this.#gather();
    }
    this.#noteFlushed();
    this.#isRunning = this.#isAwaited = false;
    this.#becameIdle.fire();
  }

  /**
   * Delays the disk sync briefly, so that more writes can share it. This applies only while all queued writes
   * are cache writes that are already acknowledged. The delay ends as soon as a caller needs the sync, for
   * example for an ordinary write.
   */
  async #pause(): Promise<void> {
    const { clock } = this.#options;
    const { promise, resolve } = Promise.withResolvers<void>();
    const timer = clock.setTimer(FILL_PAUSE_MS, resolve);
    this.#endPause = () => clock.defer(resolve);
    await promise;
    this.#endPause = undefined;
    timer.cancel();
  }

  #hurry(): void {
    if (this.#isAwaited) return;
    this.#isAwaited = true;
    this.#endPause?.();
  }

  /**
   * Waits briefly for more writes, so that they can share one sync. Clients that have just been answered
   * usually write again at once.
   */
  async #gather(): Promise<void> {
    for (
      let turn = 0;
      turn < GATHER_TURNS_MAX && this.#queue.length > 0 && this.#queueBytes < GATHER_BYTES_MAX;
      turn += 1
    ) {
      const before = this.#queueOperations;
      await nextTurn(this.#options.clock);
      // Stop waiting for more writes once an event loop iteration has brought none. The first iteration does
      // not count: it sends the responses to the previous writes, so those clients have had no time to write
      // again.
      if (turn > 0 && this.#queueOperations === before) return;
    }
  }

  /** Removes from the queue as many writes as fit into one disk sync, and returns them as a group. */
  #formGroup(): WriteGroup {
    const group = new WriteGroup(this.#options, this.#options.committer.endLsn, this.#shortage);
    let takenCount = 0;
    for (const entry of this.#queue) {
      try {
        if (!group.add(entry)) break;
      } catch (error) {
        if (isDiskFull(error)) this.#warnOfFullDisk(error);
        entry.commit.onFailed(error);
      }
      takenCount += 1;
      this.#queueBytes -= entry.bytes;
      this.#queueOperations -= entry.operationCount;
    }
    this.#queue = this.#queue.slice(takenCount);
    this.#isAwaited = this.#queue.length > 0;
    return group;
  }

  async #commit(group: WriteGroup, epoch: EpochRef): Promise<void> {
    const { committer, table, renewer, writableEpoch } = this.#options;
    const wallMs = table.nowMs();
    const sources = group.frames.map(({ operationCount, payloads }): FrameSource => ({
      type: 'operations',
      operationCount,
      payloads: renewer?.compact(payloads) ?? payloads,
      control: undefined,
      epoch,
      wallMs,
    }));
    let batches;
    try {
      batches = await committer.commit(sources);
    } catch (error) {
      if (isDiskFull(error)) this.#warnOfFullDisk(error);
      const isCertain =
        isDiskFull(error) || isShiplogError(error, 'overloaded') || isShiplogError(error, 'stopping');
      return group.reject(isCertain ? error : unknownOutcome(error));
    }
    assert(batches.at(-1)!.lastLsn === group.endLsn, 'a group gets the LSNs that it has foreseen');
    // Report success only if this node has remained the primary throughout the disk sync. If another node has
    // taken over, it may not have these writes.
    if (writableEpoch()?.id === epoch.id) return group.resolve();
    group.reject(
      new ShiplogError('outcome-unknown', 'this node ceased to be the primary while the write was synced'),
    );
  }

  /**
   * Logs a "no disk space" warning, at most once a minute. Without this limit, a nearly full disk could cause
   * thousands of warnings a second.
   */
  #warnOfFullDisk(error: ShiplogError): void {
    const { clock, logger } = this.#options;
    const nowMs = clock.monotonicMs();
    if (nowMs < this.#nextWarningMs) return;
    this.#nextWarningMs = nowMs + WARNING_INTERVAL_MS;
    logger.warn('no disk space: writes are refused', { reason: error.message });
  }

  #rejectQueue(error: ShiplogError): void {
    const queue = this.#queue;
    this.#queue = [];
    this.#queueBytes = 0;
    this.#queueOperations = 0;
    for (const { commit } of queue) commit.onFailed(error);
  }

  /**
   * Tells the garbage collector which collections it need not search for unused pages after a write batch.
   * Returns the keys of the large collections that the batch has changed without leaving unused pages.
   * @param lastLsn identifies the batch by the LSN of its last operation.
   * @returns undefined unless that batch is being committed right now.
   */
  tidyRootsAt(lastLsn: number): ReadonlySet<string> | undefined {
    return this.#committing?.tidyRoots.get(lastLsn);
  }

  /**
   * Returns true if a write has been acknowledged, but is not visible to reads yet. This happens with
   * asynchronous cache writes, which the primary acknowledges before they are on disk.
   * @param read if given, only writes of these keys count.
   */
  hasUnshownFill(read?: ReadKeys): boolean {
    return this.#unshownFills.has(read);
  }

  /** Calls back once all writes that are queued now have their results, even if others keep arriving. */
  whenFlushed(callback: () => void): void {
    if (!this.#isRunning) return callback();
    this.#flushWaiters.push({ last: this.#queue.at(-1), callback });
    this.#hurry();
  }

  #noteFlushed(): void {
    this.#unshownFills.keepOnly(this.#queue);
    if (this.#flushWaiters.length === 0) return;
    const waiters = this.#flushWaiters;
    this.#flushWaiters = waiters.filter(({ last }) => last !== undefined && this.#queue.includes(last));
    for (const waiter of waiters) if (!this.#flushWaiters.includes(waiter)) waiter.callback();
  }

  /** Refuses new writes, and resolves when every queued write has its result. */
  async close(): Promise<void> {
    this.#isClosed = true;
    await this.idle();
  }

  /** True if no write is queued or being committed. */
  get isIdle(): boolean {
    return !this.#isRunning;
  }

  /** Resolves when every queued write has its result. */
  async idle(): Promise<void> {
    if (!this.#isRunning) return;
    this.#hurry();
    await this.#becameIdle.next();
  }
}

/**
 * Creates the write queue's entry for a request. Unconditional puts are encoded at once, so that the encoding
 * overlaps with the disk sync of earlier writes.
 */
function entryOf(commit: PutsCommit | OperationsCommit): QueueEntry {
  if (commit.kind === 'puts') return new QueuedPuts(commit, commit.puts);
  const puts: PutOperation[] = [];
  for (const { operation, condition } of commit.operations) {
    if (operation.kind !== 'put' || (condition ?? commit.guard) !== undefined) {
      return new QueuedOperations(commit);
    }
    puts.push(operation);
  }
  return new QueuedPuts(commit, { payload: encodeOperations(puts), operationCount: puts.length });
}

function unknownOutcome(cause: unknown): ShiplogError {
  return new ShiplogError('outcome-unknown', `the write may or may not survive: ${messageOf(cause)}`, {
    cause,
  });
}
