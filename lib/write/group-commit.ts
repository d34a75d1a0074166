/**
 * The primary's write queue. Writes are synced to disk in groups. During the sync of one group, new writes
 * collect for the next group.
 *
 * Conditions such as `If-Match` are checked when a group is formed. The check takes the group's earlier
 * writes into account. Those writes are not durable yet, so a result that depends on them is held back until
 * the group is synced.
 *
 * A client's batch of operations must be atomic, so it gets a log frame of its own. Single-key writes share
 * frames, even if they come from different clients.
 */
import type { EpochRef } from '../protocol/epoch-history.ts';
import { Broadcast } from '../base/async/broadcast.ts';
import { ShiplogError, assert, isDiskFull, isShiplogError, messageOf, unreachable } from '../base/errors.ts';
import { KIB, LIMITS } from '../base/limits.ts';
import type { DataOperation, PutOperation } from '../protocol/operation.ts';
import { decodeOperations, encodedPutSize } from '../protocol/operation-codec.ts';
import { SpareMemory } from '../base/spare-memory.ts';
import {
  type AliasedRequest,
  type DerivedOperation,
  derive,
  isDerived,
} from '../protocol/requested-operation.ts';
import { type Clock, nextTurn } from '../env/time/clock.ts';
import type { Logger } from '../env/observe/logger.ts';
import type { Metrics } from '../env/observe/metrics.ts';
import type { VisibleTable } from '../storage/table/visible-table.ts';
import { isLargeFrame } from '../storage/wal/frame.ts';
import type { FrameSource } from '../storage/wal/wal.ts';
import {
  type PresentRow,
  checkBatchSize,
  checkedOutcomeBytes,
  decideBatch,
  writtenOutcome,
} from './batch-decision.ts';
import type {
  BatchCommit,
  BatchedOperation,
  CommitRequest,
  NotWritten,
  PlainSetCommit,
  ReachedQuota,
} from './commit-request.ts';
import type { Committer } from '../storage/committer.ts';
import {
  type Encoded,
  type Frame,
  type QueueEntry,
  type QueuedBatch,
  type SharedWrites,
  BatchFrame,
  QueuedGuardedWrites,
  QueuedIdempotentPut,
  LoneIdempotencyRecord,
  QueuedPutBatch,
  QueuedPuts,
  QueuedWrite,
  SharedFrame,
  encodeRequested,
} from './queued-writes.ts';
import { replayedBatch, replayedPutLsn, replayedWrite } from './idempotent-replay.ts';
import { growthOf } from './growth.ts';
import type { Renewer } from './renewer.ts';

export interface GroupCommitOptions {
  readonly committer: Committer;
  readonly table: VisibleTable;
  readonly clock: Clock;
  readonly metrics: Metrics;
  readonly logger: Logger;
  /** Returns the epoch in which this node may write now, or undefined if it is not the primary. */
  readonly writableEpoch: () => EpochRef | undefined;
  /**
   * Returns the size limit of the queue. The limit may change while the node runs, so every write calls this.
   */
  readonly queueBytesMax: () => number;
  /** @throws ShiplogError `outdated-member` unless every reader of the log knows large frames. */
  readonly admitLargeFrame: () => void;
  /** Without a renewer, every touch is logged with its value. */
  readonly renewer?: Renewer | undefined;
  /**
   * Checks whether the disk is so full that only deletes are allowed.
   * @returns undefined if the disk is known to have room. Otherwise it returns a promise that resolves to:
   * - the error with which to refuse writes, if the disk is too full
   * - undefined, if the disk has room after all
   */
  readonly refusalOfPuts?: () => Promise<ShiplogError | undefined> | undefined;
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
const WARNING_INTERVAL_MS = 60_000;
/**
 * Changing a key's expiry (a "touch") may log the key's whole value. The queue does not count those bytes
 * when it packs writes into a log frame, so a long value could overflow the frame. If the value is longer
 * than this limit, the touch waits until the writes before it are on disk.
 */
const TOUCHED_LENGTH_MAX = 16 * KIB;

/**
 * A request that writes nothing, but whose result depends on a write that is not on disk yet. For example, a
 * delete finds its key missing because an unsynced write has deleted it. The response waits for that sync.
 */
interface Dependent {
  /** Answers the request. Called after the sync, with the LSN of the last write that was synced. */
  resolve(restsOnLsn: number): void;
  reject(error: unknown): void;
}

interface Group {
  readonly epoch: EpochRef;
  readonly frames: Frame[];
  /**
   * Requests that write nothing, but whose results depend on this group's writes, such as a second delete of
   * the same key. They are answered only after those writes are on disk.
   */
  readonly dependents: Dependent[];
  readonly earlier: EarlierWrites;
  /**
   * One id for each idempotency key in this group. The queue uses these ids to recognize a retry whose first
   * attempt is not on disk yet.
   */
  readonly requestIds: Set<string>;
  /** The size of the operations in `frames`. */
  bytes: number;
}

/**
 * Tracks the writes that are already chosen for the next disk sync, so that later writes can see their effect
 * on a key. The writes are decoded only when a key is looked up. Unconditional puts need no lookup, so they
 * cause no decoding.
 */
class EarlierWrites {
  readonly #noted: Encoded[] = [];
  readonly #last = new Map<string, DataOperation>();

  note(writes: Encoded): void {
    this.#noted.push(writes);
  }

  has(key: string): boolean {
    return this.last(key) !== undefined;
  }

  /**
   * Returns whether the key will exist after the tracked writes. Returns undefined if none of those writes
   * changes the key.
   */
  exists(key: string): boolean | undefined {
    const last = this.last(key);
    return last && last.kind === 'put';
  }

  /** Returns the key's last write among those chosen for the next disk sync, if there is one. */
  last(key: string): DataOperation | undefined {
    for (const writes of this.#noted) {
      for (const operation of writes instanceof QueuedGuardedWrites
        ? writes.operations
        : decodeOperations(writes.payload, writes.operationCount)) {
        if (operation.kind === 'put' || operation.kind === 'delete') this.#last.set(operation.key, operation);
      }
    }
    this.#noted.length = 0;
    return this.#last.get(key);
  }

  /**
   * Tracks a write, such as an increment, that the caller has just converted into `put`.
   *
   * `put` normally goes straight into `#last`, so the next lookup need not decode the write. But if `#noted`
   * still holds older writes, decoding them would later overwrite `put`. In that case the write is added to
   * `#noted`, behind the older writes.
   */
  noteResult(write: Encoded, put: PutOperation): void {
    if (this.#noted.length > 0) this.#noted.push(write);
    else this.#last.set(put.key, put);
  }
}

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
  #isRunning = false;
  #isClosed = false;
  /**
   * The error that refuses all writes except deletes. It is set only when the disk is nearly full. The queue
   * updates this field before it forms each group of writes.
   */
  #refusalOfPuts: ShiplogError | undefined;
  #nextWarningMs = Number.NEGATIVE_INFINITY;
  readonly #becameIdle = new Broadcast();
  /** The callbacks of `whenFlushed`, each with the entry that was the last in the queue. */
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
   *   `outdated-member`: nothing was written.
   * - `outcome-unknown`: the write may or may not survive.
   */
  execute(write: CommitRequest): void {
    try {
      switch (write.kind) {
        case 'plain-set':
          return this.#queuePlainSet(write);
        case 'single':
          return this.#queueSingle(new QueuedWrite(write));
        case 'batch':
          return this.#queueBatch(write);
        case 'plain-batch':
          checkBatchSize(write.puts.operationCount, write.puts.payload.length);
          assert(write.puts.payload.length <= LIMITS.groupBytesMax, 'a plain batch needs no large frame');
          return this.#queueEncoded(new QueuedPutBatch(write));
        case 'guarded':
          return this.#queueEncoded(new QueuedGuardedWrites(write));
        default:
          return unreachable(write);
      }
    } catch (error) {
      (write.kind === 'plain-set' ? write.listener : write).onFailed(error);
    }
  }

  /**
   * Queues an unconditional put of one key. To save allocations, consecutive puts of this kind share one
   * queue entry until that entry is full.
   */
  #queuePlainSet(write: PlainSetCommit): void {
    const { key, value, ttlMs, request, listener } = write;
    const expiresAtMs = ttlMs === undefined ? undefined : this.#options.table.nowMs() + ttlMs;
    if (request !== undefined) {
      return this.#queueEncoded(
        new QueuedIdempotentPut(write, request, expiresAtMs, this.#options.committer),
      );
    }
    const bytes = encodedPutSize(key, value, expiresAtMs);
    this.#admit(bytes, 1);
    let puts = this.#queue.at(-1);
    if (puts?.kind !== 'puts' || !puts.fits(bytes)) {
      puts = new QueuedPuts(this.#options.committer, this.#spare);
      this.#enqueue(puts);
    }
    puts.add(key, value, expiresAtMs, bytes, listener);
  }

  #queueSingle(write: QueuedWrite): void {
    this.#admit(write.queuedBytes, write.operationCount);
    if (
      !write.awaitsSync &&
      write.request === undefined &&
      isUnconditional(write) &&
      write.reachedQuota === undefined &&
      this.#refusalOfPuts === undefined
    ) {
      write.resolve({ outcome: 'accepted' });
    }
    this.#enqueue(write);
  }

  #queueBatch({
    operations,
    request,
    awaitsSync,
    reachedQuota,
    onResult: resolve,
    onFailed: reject,
  }: BatchCommit): void {
    const operationCount = operations.length;
    const payload = encodeRequested(operations, request);
    checkBatchSize(operationCount, payload.length);
    // The smallest configurable queue takes any ordinary frame. A large one may never fit, so a retry is futile.
    const queueBytesMax = this.#options.queueBytesMax();
    if (isLargeFrame(payload.length) && payload.length > queueBytesMax) {
      throw new ShiplogError(
        'batch-too-large',
        `the operations take ${payload.length} bytes, expected at most ${queueBytesMax} (--queue-bytes-max)`,
      );
    }
    this.#queueEncoded({
      kind: 'batch',
      request,
      operations,
      payload,
      operationCount,
      awaitsSync,
      reachedQuota,
      resolve,
      reject,
    });
  }

  #queueEncoded(entry: QueuedIdempotentPut | QueuedBatch | QueuedPutBatch | QueuedGuardedWrites): void {
    this.#admit(entry.payload.length, entry.operationCount);
    this.#enqueue(entry);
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
      const checking = this.#options.refusalOfPuts?.();
      this.#refusalOfPuts = checking && (await checking);
      const epoch = this.#options.writableEpoch();
      if (epoch === undefined) {
        this.#rejectQueue(new ShiplogError('not-primary', 'this node is not the primary (any more)'));
        break;
      }
      const group = this.#closeGroup(epoch);
      if (group.frames.length > 0) await this.#commit(group);
      this.#options.renewer?.endGroup();
      this.#noteFlushed();
      await this.#gather();
    }
    this.#noteFlushed();
    this.#isRunning = false;
    this.#becameIdle.fire();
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
      // Stop waiting for more writes once a turn of the event loop brings none. The first turn is exempt: it
      // only sends the responses to the previous writes, so those clients can't have written again yet.
      if (turn > 0 && this.#queueOperations === before) return;
    }
  }

  /**
   * Takes writes from the queue, up to a size limit, to form the group that shares the next disk sync.
   * Conditions such as `If-Match` are checked here.
   */
  #closeGroup(epoch: EpochRef): Group {
    const group: Group = {
      epoch,
      frames: [],
      dependents: [],
      earlier: new EarlierWrites(),
      requestIds: new Set(),
      bytes: 0,
    };
    let shared: SharedFrame | undefined;
    let taken = 0;
    for (const entry of this.#queue) {
      const { operationCount } = entry;
      const bytes = entry.kind === 'write' ? entry.queuedBytes : entry.payload.length;
      if (!hasRoom(group, bytes)) break;
      const framed = this.#decide(entry, group);
      // This entry has to wait until the writes before it are on disk, for example because its `If-Match`
      // condition concerns a key that an unsynced write has changed. Stop here, and leave it at the front of
      // the queue.
      if (framed === 'depends') break;
      taken += 1;
      this.#queueBytes -= bytes;
      this.#queueOperations -= operationCount;
      if (framed === 'answered') continue;
      group.bytes += framed.payload.length;
      if (framed instanceof QueuedPutBatch) {
        group.frames.push(framed.take());
        shared = undefined;
        continue;
      }
      if (framed instanceof BatchFrame) {
        shared = undefined;
        group.frames.push(framed);
        continue;
      }
      if (shared === undefined || !shared.fits(framed)) {
        shared = new SharedFrame();
        group.frames.push(shared);
      }
      shared.add(framed);
    }
    this.#queue = this.#queue.slice(taken);
    return group;
  }

  /**
   * Decides what a queued request adds to `group`, the writes that share the next disk sync.
   * @returns one of:
   * - the operations to append to the log
   * - `answered` if there is nothing to log, for example because the request was refused
   * - `depends` if the request must stay queued until the group is on disk
   */
  #decide(
    entry: QueueEntry,
    group: Group,
  ): SharedWrites | BatchFrame | QueuedPutBatch | 'answered' | 'depends' {
    if ('request' in entry && entry.request !== undefined) {
      // If a request with the same idempotency key is already waiting for this disk sync, this entry is a
      // retry. Keep it queued until after the sync, when it can be answered with the first attempt's stored
      // outcome.
      if (isAmong(group.requestIds, entry.request)) return 'depends';
      if (this.#replay(entry, entry.request)) return 'answered';
    }
    if (this.#refusalOfPuts !== undefined && !onlyDeletes(entry)) {
      this.#warnOfFullDisk(this.#refusalOfPuts);
      entry.reject(this.#refusalOfPuts);
      return 'answered';
    }
    try {
      switch (entry.kind) {
        case 'puts':
          group.earlier.note(entry);
          return entry;
        case 'idempotent-put':
        case 'put-batch':
          if (entry.kind === 'put-batch' && entry.reachedQuota !== undefined) {
            const puts = decodeOperations(entry.payload, entry.operationCount) as PutOperation[];
            this.#checkQuota(entry.reachedQuota, puts, group.earlier);
          }
          if (entry.request !== undefined) group.requestIds.add(entry.request.requestId);
          group.earlier.note(entry);
          return entry;
        case 'write':
          return this.#decideWrite(entry, group);
        case 'batch':
          return this.#decideBatchEntry(entry, group);
        case 'guarded':
          if (entry.dropOvertaken((key) => group.earlier.last(key))) {
            if (entry.reachedQuota) this.#checkQuota(entry.reachedQuota, entry.operations, group.earlier);
            group.earlier.note(entry);
            return entry;
          }
          entry.onNothingLeft();
          return 'answered';
        default:
          return unreachable(entry);
      }
    } catch (error) {
      // Reading the current row from SQLite failed, a batch has turned out too large, or a quota is used up.
      // Reject only this entry, which has written nothing.
      entry.reject(error);
      return 'answered';
    }
  }

  /**
   * Answers a retried request with the outcome that is stored under its idempotency key. A new request has no
   * stored outcome, and some refusals store none.
   * @returns false if no outcome is stored. The caller must then execute the request.
   */
  #replay(entry: Exclude<QueueEntry, QueuedPuts | QueuedGuardedWrites>, request: AliasedRequest): boolean {
    try {
      const { table } = this.#options;
      let first = table.idempotencyRecordOf(request.requestId);
      for (const aliasId of request.aliasIds ?? []) first ??= table.idempotencyRecordOf(aliasId);
      if (first === undefined) return false;
      if (entry.kind === 'idempotent-put') entry.onReplayed(replayedPutLsn(request, first));
      else if (entry.kind === 'write') entry.resolve(replayedWrite(request, first));
      else entry.resolve(replayedBatch(request, first));
    } catch (error) {
      entry.reject(error);
    }
    return true;
  }

  #decideWrite(
    write: QueuedWrite,
    { earlier, dependents, frames, requestIds }: Group,
  ): SharedWrites | 'answered' | 'depends' {
    const { operation, request } = write;
    const refusal =
      this.#refusal(write, earlier) ??
      (isDerived(operation) ? this.#derive(write, operation, earlier, frames.length === 0) : undefined);
    if (refusal === 'depends') return refusal;
    if (write.reachedQuota && refusal === undefined && operation.kind === 'put') {
      this.#checkQuota(write.reachedQuota, [operation], earlier);
    }
    if (request !== undefined && refusal?.outcome !== 'not-counted') requestIds.add(request.requestId);
    if (refusal !== undefined) {
      if (request !== undefined && refusal.outcome !== 'not-counted') {
        if (!write.awaitsSync) write.resolve(refusal);
        const outcome =
          refusal.outcome === 'absent' ? { absent: true as const } : { failed: refusal.currentLsn };
        return new LoneIdempotencyRecord(request, outcome, {
          onWritten: (restsOnLsn) => write.resolve({ ...refusal, restsOnLsn }),
          reject: write.reject,
        });
      }
      if (earlier.has(operation.key) && write.awaitsSync) {
        dependents.push({
          resolve: (restsOnLsn) => write.resolve({ ...refusal, restsOnLsn }),
          reject: write.reject,
        });
      } else {
        write.resolve(refusal);
      }
      return 'answered';
    }
    if (!write.awaitsSync) write.onTaken();
    if (!isDerived(operation)) earlier.note(write);
    return write;
  }

  /**
   * Turns an increment, a change of expiry or a put with a TTL into an ordinary put for the log.
   * @returns one of:
   * - undefined on success
   * - `depends` if the write must stay queued until the writes before it are on disk
   * - otherwise the reason why nothing is written, such as an increment of a value that is not a number
   */
  #derive(
    write: QueuedWrite,
    requested: DerivedOperation,
    earlier: EarlierWrites,
    isFirst: boolean,
  ): NotWritten | 'depends' | undefined {
    const { table } = this.#options;
    const put = derive(
      requested,
      () => this.#present(requested.key, earlier.last(requested.key)),
      table.nowMs(),
    );
    if (put === undefined) return { outcome: 'absent', restsOnLsn: table.visible.lsn };
    if ('code' in put) return { outcome: 'not-counted', refusal: put, restsOnLsn: table.visible.lsn };
    // A "touch" changes a key's expiry, and may log the whole value. The queue has not counted the size of
    // that value, so a long value could overflow a shared log frame. Such a touch therefore waits until the
    // writes before it are on disk.
    if (requested.kind === 'touch' && !isFirst && put.value.length > TOUCHED_LENGTH_MAX) return 'depends';
    if (write.reachedQuota) this.#checkQuota(write.reachedQuota, [put], earlier);
    if (requested.kind === 'touch') this.#options.renewer?.noteTouch(put.key);
    write.become(put);
    earlier.noteResult(write, put);
    return undefined;
  }

  /** @throws ShiplogError `quota-exceeded` if the operations together add data. */
  #checkQuota(quota: ReachedQuota, operations: readonly DataOperation[], earlier: EarlierWrites): void {
    if (growthOf(operations, (key) => this.#present(key, earlier.last(key))) > 0) throw quota.refuse();
  }

  /**
   * Returns a key's current value and expiry, or undefined if the key does not exist.
   * @param last the key's latest write that is not on disk yet, if any. It overrides the stored value.
   */
  #present(key: string, last: DataOperation | undefined): PresentRow | undefined {
    if (last !== undefined) return last.kind === 'put' ? last : undefined;
    const row = this.#options.table.get(key);
    return row && { key, value: row.value, lsn: row.lsn, expiresAtMs: row.expiresAtMs };
  }

  /**
   * Decides what a batch writes. If a condition fails or an increment is refused, none of the batch's
   * operations is logged. Otherwise all are logged, except deletes and touches of missing keys.
   */
  #decideBatchEntry(batch: QueuedBatch, group: Group): SharedWrites | BatchFrame | 'answered' | 'depends' {
    const { table } = this.#options;
    const { operations, request } = batch;
    if (
      operations.some(
        ({ operation, condition }) => condition !== undefined && group.earlier.has(operation.key),
      )
    ) {
      return 'depends';
    }
    const restsOnLsn = table.visible.lsn;
    for (let index = 0; index < operations.length; index += 1) {
      const { operation, condition } = operations[index]!;
      if (condition === undefined) continue;
      const currentLsn = table.get(operation.key)?.lsn ?? null;
      if (condition(currentLsn)) continue;
      if (request !== undefined) {
        group.requestIds.add(request.requestId);
        return new LoneIdempotencyRecord(
          request,
          { failed: currentLsn, index },
          {
            onWritten: (lsn) =>
              batch.resolve({ outcome: 'precondition-failed', index, currentLsn, restsOnLsn: lsn }),
            reject: batch.reject,
          },
        );
      }
      batch.resolve({ outcome: 'precondition-failed', index, currentLsn, restsOnLsn });
      return 'answered';
    }

    const decided = decideBatch(batch, (key) => this.#present(key, group.earlier.last(key)), table.nowMs());
    if ('refusal' in decided) {
      const refusal = { outcome: 'not-counted', ...decided, restsOnLsn } as const;
      // An increment in the batch was refused, perhaps because of a value set by a write that is not on disk
      // yet. That write could still fail, so send the refusal only after the sync.
      if (batch.awaitsSync && group.frames.length > 0) {
        group.dependents.push({
          resolve: (endLsn) => batch.resolve({ ...refusal, restsOnLsn: endLsn }),
          reject: batch.reject,
        });
      } else {
        batch.resolve(refusal);
      }
      return 'answered';
    }
    if (!hasRoom(group, decided.bytesMax)) return 'depends';
    const { isWritten, counts } = decided;
    if (batch.reachedQuota) {
      const written = decided.operations.flatMap(({ operation }, index) =>
        isWritten[index] ? [operation] : [],
      );
      this.#checkQuota(batch.reachedQuota, written, group.earlier);
    }
    const outcomeBytes = request === undefined ? 0 : checkedOutcomeBytes(decided);
    if (isLargeFrame(decided.bytesMax + outcomeBytes)) this.#options.admitLargeFrame();
    for (const { operation } of operations) {
      if (operation.kind === 'touch') this.#options.renewer?.noteTouch(operation.key);
    }
    if (request !== undefined) group.requestIds.add(request.requestId);
    if (!batch.awaitsSync) {
      batch.resolve({ outcome: 'accepted', isWritten, ...(counts !== undefined && { counts }) });
    }
    if (isWritten.includes(true)) {
      const frame = new BatchFrame(batch, decided);
      group.earlier.note(frame);
      return frame;
    }
    if (request !== undefined) {
      return new LoneIdempotencyRecord(request, writtenOutcome(decided), {
        onWritten: (lsn) => emptyBatchWaiter(batch).resolve(lsn),
        reject: batch.reject,
      });
    }
    if (operations.some(({ operation }) => group.earlier.has(operation.key))) {
      group.dependents.push(emptyBatchWaiter(batch));
    } else {
      batch.resolve({ outcome: 'written', lsns: operations.map(() => null), endLsn: restsOnLsn });
    }
    return 'answered';
  }

  /**
   * Checks whether a write must be skipped, because its condition fails or because it deletes a missing key.
   * @returns one of:
   * - the reason to skip the write
   * - `depends` if the condition can't be checked until an earlier write of the key is on disk
   * - undefined if the write may go ahead
   */
  #refusal(write: QueuedWrite, earlier: EarlierWrites): NotWritten | 'depends' | undefined {
    const { operation, condition } = write;
    if (condition === undefined && operation.kind !== 'delete') return undefined;
    const existsInGroup = earlier.exists(operation.key);
    if (condition !== undefined && existsInGroup !== undefined) return 'depends';
    const { table } = this.#options;
    const currentLsn = existsInGroup === undefined ? (table.get(operation.key)?.lsn ?? null) : null;
    const restsOnLsn = table.visible.lsn;
    if (condition !== undefined && !condition(currentLsn)) {
      return { outcome: 'precondition-failed', currentLsn, restsOnLsn };
    }
    const exists = existsInGroup ?? currentLsn !== null;
    return operation.kind === 'delete' && !exists ? { outcome: 'absent', restsOnLsn } : undefined;
  }

  async #commit(group: Group): Promise<void> {
    const { committer, table, writableEpoch } = this.#options;
    const wallMs = table.nowMs();
    const { epoch } = group;
    const sources = group.frames.map(({ operationCount, payloads }): FrameSource => ({
      type: 'operations',
      operationCount,
      payloads: this.#options.renewer?.compact(payloads) ?? payloads,
      control: undefined,
      epoch,
      wallMs,
    }));
    try {
      const batches = await committer.commit(sources);
      // Check that this node is still the primary. If another node took over during the sync, the new primary
      // may not have these operations.
      if (writableEpoch()?.id !== group.epoch.id) {
        throw new ShiplogError(
          'outcome-unknown',
          'this node ceased to be the primary while the write was synced',
        );
      }
      for (const [index, frame] of group.frames.entries()) frame.resolve(batches[index]!.firstLsn);
      for (const dependent of group.dependents) dependent.resolve(batches.at(-1)!.lastLsn);
    } catch (error) {
      if (isDiskFull(error)) this.#warnOfFullDisk(error);
      const isCertain =
        isDiskFull(error) ||
        isShiplogError(error, 'overloaded') ||
        isShiplogError(error, 'stopping') ||
        isShiplogError(error, 'outcome-unknown');
      const answer = isCertain ? error : unknownOutcome(error);
      for (const waiting of [...group.frames, ...group.dependents]) waiting.reject(answer);
    }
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
    for (const write of queue) write.reject(error);
  }

  /** Calls back once all writes that are queued now have their results, even if others keep arriving. */
  whenFlushed(callback: () => void): void {
    if (this.#isRunning) this.#flushWaiters.push({ last: this.#queue.at(-1), callback });
    else callback();
  }

  #noteFlushed(): void {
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
    if (this.#isRunning) await this.#becameIdle.next();
  }
}

/** Returns whether a write of this size may join the group. An empty group takes a write of any size. */
function hasRoom(group: Group, bytes: number): boolean {
  return group.bytes === 0 || group.bytes + bytes <= LIMITS.groupBytesMax;
}

function onlyDeletes(entry: QueueEntry): boolean {
  if (entry.kind === 'guarded') return entry.operations.every(({ kind }) => kind === 'delete');
  if (entry.kind === 'puts' || entry.kind === 'idempotent-put' || entry.kind === 'put-batch') return false;
  return entry.kind === 'write'
    ? entry.operation.kind === 'delete'
    : entry.operations.every(({ operation: { kind } }) => kind === 'delete' || kind === 'check');
}

/** Returns true for a put without a condition. Such a put needs no check against the current data. */
function isUnconditional({ operation, condition }: BatchedOperation): boolean {
  return condition === undefined && operation.kind === 'put';
}

/**
 * Returns the callbacks that answer an empty batch. A batch counts as empty if it only deletes or touches
 * keys that do not exist. The batch succeeds, but its operations are not logged and so get no LSNs.
 */
function emptyBatchWaiter({ operations, resolve, reject }: QueuedBatch): Dependent {
  return {
    resolve: (endLsn) => resolve({ outcome: 'written', lsns: operations.map(() => null), endLsn }),
    reject,
  };
}

function unknownOutcome(cause: unknown): ShiplogError {
  return new ShiplogError('outcome-unknown', `the write may or may not survive: ${messageOf(cause)}`, {
    cause,
  });
}

/** Returns whether the set contains any of the ids that the request's idempotency key can have. */
function isAmong(requestIds: ReadonlySet<string>, { requestId, aliasIds = [] }: AliasedRequest): boolean {
  return requestIds.has(requestId) || aliasIds.some((aliasId) => requestIds.has(aliasId));
}
