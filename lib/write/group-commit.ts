/**
 * The primary's write queue. While one group of writes is synced, the next one collects.
 *
 * Unconditional puts are queued encoded (`QueuedPuts`). Other writes depend on the data (`QueuedOperations`).
 * A `WriteGroup` takes both kinds in order, until it is full.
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
import type { FrameSource } from '../storage/wal/wal.ts';
import {
  type Commit,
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
import type { QueueEntry } from './queue-entry.ts';
import { type WriteGroupOptions, WriteGroup } from './write-group.ts';

export interface GroupCommitOptions extends WriteGroupOptions {
  readonly committer: Committer;
  readonly clock: Clock;
  readonly metrics: Metrics;
  readonly logger: Logger;
  /** Returns the epoch in which this node may write now, or undefined if it is not the primary. */
  readonly writableEpoch: () => EpochRef | undefined;
  readonly queueBytesMax: () => number;
  /** The result is undefined if the disk has ample room. It is a promise if the free space must be measured. */
  readonly diskShortage?: () => Promise<DiskShortage | undefined> | undefined;
}

/** Under load, this many turns of the event loop take less than a millisecond. */
const GATHER_TURNS_MAX = 8;
/** At this size the fixed cost of a sync hardly matters, so gathering would only idle the disk. */
const GATHER_BYTES_MAX = 256 * KIB;
/** Fills are acknowledged already, so their sync waits this long for more writes (see fills/README.md). */
const FILL_PAUSE_MS = 20;
/** Above these limits, a fill waits for its sync. That bounds what a failover can lose. */
const FILL_QUEUE_BYTES_MAX = 4 * MIB;
const FILL_QUEUE_OPERATIONS_MAX = 1_024;
const WARNING_INTERVAL_MS = 60_000;

export class GroupCommit {
  readonly #options: GroupCommitOptions;
  /** Buffers for the plain sets that are being synced, and for those that queue up meanwhile. */
  readonly #spare = new SpareMemory(3 * LIMITS.groupBytesMax);
  #queue: QueueEntry[] = [];
  #queueBytes = 0;
  #queueOperations = 0;
  #committing: WriteGroup | undefined;
  /** False while only fills are queued, and no caller waits for their sync. */
  #isAwaited = false;
  readonly #unshownFills = new UnshownFills<QueueEntry>();
  #endPause: (() => void) | undefined;
  #isRunning = false;
  #isClosed = false;
  /** Measured before each group. */
  #shortage: DiskShortage | undefined;
  #nextWarningMs = Number.NEGATIVE_INFINITY;
  readonly #becameIdle = new Broadcast();
  /** Each waits for `last`, the newest write at the time of its `whenFlushed`. */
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
   *   `damages-collection`, `evictable-queue`: nothing was written.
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
    this.#enqueue(new QueuedPuts(sets, sets, sets.concernsPages));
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
    // Only an unconditional put that no check can refuse is answered now. Others wait for their group.
    if (commit.awaitsSync || commit.isBatch || !(entry instanceof QueuedPuts)) return;
    if (commit.request === undefined && this.#hasSpaceFor(commit) && !entry.concernsPages) {
      commit.onResult({ outcome: 'accepted', isWritten: [true] });
    }
  }

  #hasSpaceFor({ quota }: Commit): boolean {
    return quota?.isReached !== true && this.#shortage?.refusal === undefined;
  }

  #isFill({ commit }: QueueEntry): boolean {
    const { fill } = commit;
    return (
      fill !== undefined &&
      this.#hasSpaceFor(commit) &&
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
    // Clients retry after `overloaded`, so a batch that can never fit gets a permanent error.
    const queueBytesMax = this.#options.queueBytesMax();
    if (bytes > queueBytesMax) {
      throw new ShiplogError(
        'batch-too-large',
        `the operations take ${bytes} bytes, expected at most ${queueBytesMax} (--queue-bytes-max)`,
      );
    }
  }

  /** @throws ShiplogError `overloaded` or `stopping`. */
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
      if (this.#queue.length > 0) await this.#gather();
    }
    this.#noteFlushed();
    this.#isRunning = this.#isAwaited = false;
    this.#becameIdle.fire();
  }

  /** Delays the sync of fills, until `#hurry` at the latest. */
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
      // The first turn only sends the responses, so their clients have had no time to write again.
      if (turn > 0 && this.#queueOperations === before) return;
    }
  }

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
    // A node that has taken over during the sync may lack these writes.
    if (writableEpoch()?.id === epoch.id) return group.resolve();
    group.reject(
      new ShiplogError('outcome-unknown', 'this node ceased to be the primary while the write was synced'),
    );
  }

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

  /** Returns `Decision.tidyRoots` of the batch that ends at `lastLsn`, while it is being committed. */
  tidyRootsAt(lastLsn: number): ReadonlySet<string> | undefined {
    return this.#committing?.tidyRoots.get(lastLsn);
  }

  /** Returns true if a fill of these keys, or of any key, is acknowledged but not visible yet. */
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

/** Unconditional puts are encoded at once, so that the encoding overlaps with the running sync. */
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
