/**
 * The primary's write queue. While one group of writes is being synced, new writes collect for the next
 * group.
 *
 * Conditions such as `If-Match` are checked when a group is formed. The check takes the earlier writes of
 * that group into account. Those are not durable yet, so a result that depends on them is held back until the
 * group is synced.
 *
 * A batch gets a log frame of its own, which makes it atomic. Writes of single keys share frames, even across
 * clients.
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
import type { FrameSource } from '../storage/wal/wal.ts';
import { type PresentRow, decideBatch, writtenOutcome } from './batch-decision.ts';
import type {
  BatchCommit,
  BatchedOperation,
  CommitRequest,
  NotWritten,
  PlainSetCommit,
} from './commit-request.ts';
import type { Committer } from '../storage/committer.ts';
import {
  type Encoded,
  type Frame,
  type QueueEntry,
  type QueuedBatch,
  type SharedWrites,
  BatchFrame,
  QueuedDeletes,
  LoneIdempotencyRecord,
  QueuedPutBatch,
  QueuedPuts,
  QueuedWrite,
  SharedFrame,
  encodeRequested,
} from './queued-writes.ts';
import { replayedBatch, replayedWrite } from './idempotent-replay.ts';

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
  /**
   * Checks whether writes other than deletes must be refused now, and gives the error to refuse them with. It
   * returns a promise if it has to check the free disk space first.
   */
  readonly refusalOfPuts?: () => Promise<ShiplogError | undefined> | undefined;
}

/**
 * The queue waits at most this many turns of the event loop for more writes to join a group. Under load that
 * is less than a millisecond.
 */
const GATHER_TURNS_MAX = 8;
/**
 * The queue stops waiting for more writes once it holds this many bytes. Grouping saves the fixed cost of a
 * disk write, which hardly matters above this size. Waiting longer would only leave the disk idle.
 */
const GATHER_BYTES_MAX = 256 * KIB;
const WARNING_INTERVAL_MS = 60_000;
/**
 * The longest value whose expiry can be changed (a "touch") in the middle of a group.
 *
 * A touch logs the whole value again, but its size in the queue does not include the value. A longer value
 * could overflow the log frame, so such a touch starts a new group.
 */
const TOUCHED_LENGTH_MAX = 16 * KIB;

/**
 * A request that writes nothing, but whose result depends on an unsynced write in the same group. An example
 * is a second delete of the same key. The result is held back until the group is synced.
 */
interface Dependent {
  /** Reports the result after the sync. `restsOnLsn` is the last LSN of the group. */
  resolve(restsOnLsn: number): void;
  reject(error: unknown): void;
}

interface Group {
  readonly epoch: EpochRef;
  readonly frames: Frame[];
  /**
   * Requests that write nothing, but whose results depend on a write in this group. They are answered once
   * the group is synced.
   */
  readonly dependents: Dependent[];
  readonly earlier: EarlierWrites;
  /** This set has the ids of the group's requests that carry an idempotency key. */
  readonly requestIds: Set<string>;
}

/**
 * Finds the last write of a key within the group that is being formed. The writes are decoded only at the
 * first lookup, so a group of unconditional puts is never decoded.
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
   * Returns whether the key exists after the group's writes so far. Returns undefined if the group has not
   * written the key.
   */
  exists(key: string): boolean | undefined {
    const last = this.last(key);
    return last && last.kind === 'put';
  }

  /** Returns the group's latest write of this key, if any. */
  last(key: string): DataOperation | undefined {
    for (const writes of this.#noted) {
      for (const operation of writes instanceof QueuedDeletes
        ? writes.deletes
        : decodeOperations(writes.payload, writes.operationCount)) {
        if (operation.kind === 'put' || operation.kind === 'delete') this.#last.set(operation.key, operation);
      }
    }
    this.#noted.length = 0;
    return this.#last.get(key);
  }

  /**
   * Records a write that has been turned into `put`: an increment, a change of expiry or a put with a TTL.
   *
   * If possible, `put` is stored under its key at once, so that the next lookup need not decode it. That
   * matters for a counter with thousands of increments. But if earlier writes are still undecoded, this write
   * must queue behind them to keep the order.
   */
  noteResult(write: Encoded, put: PutOperation): void {
    if (this.#noted.length > 0) this.#noted.push(write);
    else this.#last.set(put.key, put);
  }
}

export class GroupCommit {
  readonly #options: GroupCommitOptions;
  /**
   * Reusable buffers for encoded writes. There must be enough for two groups: the one that is being synced,
   * and the one that is being collected.
   */
  readonly #spare = new SpareMemory(3 * LIMITS.batchBytesMax);
  #queue: QueueEntry[] = [];
  #queueBytes = 0;
  #queueOperations = 0;
  #isRunning = false;
  #isClosed = false;
  /**
   * While this error is set, only deletes are accepted, and other writes fail with it. It is refreshed before
   * each group is formed.
   */
  #refusalOfPuts: ShiplogError | undefined;
  #nextWarningMs = Number.NEGATIVE_INFINITY;
  readonly #becameIdle = new Broadcast();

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
   * Queues a write. Its result comes after the sync that covers it, or as soon as it is certain that nothing
   * will be written. This method does not throw; it passes a ShiplogError to `onFailed`:
   * - `overloaded`, `stopping`, `not-primary`, `disk-full`, `batch-too-large`: nothing was written.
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
          return this.#queueEncoded(new QueuedPutBatch(write));
        case 'deletes':
          return this.#queueEncoded(new QueuedDeletes(write));
        default:
          return unreachable(write);
      }
    } catch (error) {
      (write.kind === 'plain-set' ? write.listener : write).onFailed(error);
    }
  }

  /**
   * Queues an unconditional set. Consecutive sets share one queue entry and its buffer, as long as they fit.
   */
  #queuePlainSet({ key, value, ttlMs, listener }: PlainSetCommit): void {
    const expiresAtMs = ttlMs === undefined ? undefined : this.#options.table.nowMs() + ttlMs;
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
      this.#refusalOfPuts === undefined
    ) {
      write.resolve({ outcome: 'accepted' });
    }
    this.#enqueue(write);
  }

  #queueBatch({ operations, request, awaitsSync, onResult: resolve, onFailed: reject }: BatchCommit): void {
    const operationCount = operations.length;
    const payload = encodeRequested(operations, request);
    checkBatchSize(operationCount, payload.length);
    this.#queueEncoded({
      kind: 'batch',
      request,
      operations,
      payload,
      operationCount,
      awaitsSync,
      resolve,
      reject,
    });
  }

  #queueEncoded(entry: QueuedBatch | QueuedPutBatch | QueuedDeletes): void {
    this.#admit(entry.payload.length, entry.operationCount);
    this.#enqueue(entry);
  }

  /**
   * Counts a write against the limits of the queue.
   * @throws ShiplogError `stopping`, or `overloaded` if the queue is full.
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
      await this.#gather();
    }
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
      // Stop waiting when a turn of the event loop brings no new write. Do not stop after the first turn.
      // That turn sends the previous group's responses, so those clients have had no time to write again.
      if (turn > 0 && this.#queueOperations === before) return;
    }
  }

  /** Takes as many writes from the queue as fit into one group, and checks their conditions. */
  #closeGroup(epoch: EpochRef): Group {
    const group: Group = {
      epoch,
      frames: [],
      dependents: [],
      earlier: new EarlierWrites(),
      requestIds: new Set(),
    };
    let shared: SharedFrame | undefined;
    let groupBytes = 0;
    let taken = 0;
    for (const entry of this.#queue) {
      const { operationCount } = entry;
      const bytes = entry.kind === 'write' ? entry.queuedBytes : entry.payload.length;
      if (groupBytes > 0 && groupBytes + bytes > LIMITS.batchBytesMax) break;
      const framed = this.#decide(entry, group);
      // End the group here. This entry can not be decided until the earlier writes of the group are in the
      // log, so it starts the next group.
      if (framed === 'depends') break;
      taken += 1;
      this.#queueBytes -= bytes;
      this.#queueOperations -= operationCount;
      if (framed === 'answered') continue;
      groupBytes += framed.payload.length;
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
   * Decides what a queue entry adds to the log.
   * @returns one of:
   * - the operations to log
   * - `answered` if the entry needs no further handling and logs nothing
   * - `depends` if the entry has to wait for the next group
   */
  #decide(
    entry: QueueEntry,
    group: Group,
  ): SharedWrites | BatchFrame | QueuedPutBatch | 'answered' | 'depends' {
    if ('request' in entry && entry.request !== undefined) {
      // If the group already has a request with the same idempotency key, this entry is a retry. Leave it for
      // the next group. By then, the outcome of the first attempt will be on the disk.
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
        case 'put-batch':
          if (entry.request !== undefined) group.requestIds.add(entry.request.requestId);
          group.earlier.note(entry);
          return entry;
        case 'write':
          return this.#decideWrite(entry, group);
        case 'batch':
          return this.#decideBatchEntry(entry, group);
        case 'deletes':
          if (entry.keepUnless((key) => group.earlier.has(key))) {
            group.earlier.note(entry);
            return entry;
          }
          entry.onNothingLeft();
          return 'answered';
        default:
          return unreachable(entry);
      }
    } catch (error) {
      // Reading the current row from SQLite failed. Reject only this entry, which has written nothing.
      entry.reject(error);
      return 'answered';
    }
  }

  /**
   * If the request is a retry, answers it with the result stored in its idempotency record.
   * @returns false if there is no such record. Either the request is new, or its earlier attempts were
   * refused without being logged.
   */
  #replay(entry: QueuedWrite | QueuedBatch | QueuedPutBatch, request: AliasedRequest): boolean {
    try {
      const { table } = this.#options;
      const { requestId, aliasId } = request;
      const first =
        table.idempotencyRecordOf(requestId) ??
        (aliasId === undefined ? undefined : table.idempotencyRecordOf(aliasId));
      if (first === undefined) return false;
      if (entry.kind === 'write') entry.resolve(replayedWrite(request, first));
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
   * Turns an increment, a touch (a change of expiry) or a put with a TTL into an ordinary put for the log.
   * @returns one of:
   * - undefined on success
   * - `depends` if the write must wait for the next group
   * - otherwise the reason why nothing is written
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
    // A touch (a change of expiry) logs the whole value again, but its size in the queue does not include the
    // value. A long value could overflow the frame, so move the touch to the next group.
    if (requested.kind === 'touch' && !isFirst && put.value.length > TOUCHED_LENGTH_MAX) return 'depends';
    write.become(put);
    earlier.noteResult(write, put);
    return undefined;
  }

  /**
   * Returns the current row of a key.
   * @param last the key's last write in this group, if any. It takes precedence over the row in the table.
   */
  #present(key: string, last: DataOperation | undefined): PresentRow | undefined {
    if (last !== undefined) return last.kind === 'put' ? last : undefined;
    const row = this.#options.table.get(key);
    return row && { key, value: row.value, lsn: row.lsn, expiresAtMs: row.expiresAtMs };
  }

  /**
   * Decides what a batch writes. If a condition fails or an increment is refused, none of the batch's
   * operations is logged. Otherwise all are logged, except deletes of missing keys.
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

    const decided = decideBatch(
      operations,
      (key) => this.#present(key, group.earlier.last(key)),
      table.nowMs(),
    );
    if ('refusal' in decided) {
      const refusal = { outcome: 'not-counted', ...decided, restsOnLsn } as const;
      // The increment may have been refused because of an earlier write in this group. That write could still
      // fail, so answer only after the group is synced.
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
    const { isWritten, counts } = decided;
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

  /** Returns why an operation must not be written, or undefined if it may be written. */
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
      payloads,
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
        isDiskFull(error) || isShiplogError(error, 'stopping') || isShiplogError(error, 'outcome-unknown');
      const answer = isCertain ? error : unknownOutcome(error);
      for (const waiting of [...group.frames, ...group.dependents]) waiting.reject(answer);
    }
  }

  /**
   * Logs a full disk at most once a minute. A nearly full disk may accept and refuse writes in turn,
   * thousands of times a second.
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

  /** Refuses new writes, and resolves when every queued write has its result. */
  async close(): Promise<void> {
    this.#isClosed = true;
    await this.idle();
  }

  /** Resolves when every queued write has its result. */
  async idle(): Promise<void> {
    if (this.#isRunning) await this.#becameIdle.next();
  }
}

function onlyDeletes(entry: QueueEntry): boolean {
  if (entry.kind === 'deletes') return true;
  if (entry.kind === 'puts' || entry.kind === 'put-batch') return false;
  return entry.kind === 'write'
    ? entry.operation.kind === 'delete'
    : entry.operations.every(({ operation }) => operation.kind === 'delete');
}

/** Returns true for a put without a condition. It needs no check against the current data. */
function isUnconditional({ operation, condition }: BatchedOperation): boolean {
  return condition === undefined && operation.kind === 'put';
}

function checkBatchSize(count: number, bytes: number): void {
  assert(count > 0, 'a batch has operations');
  if (count > LIMITS.batchOperationsMax) {
    throw new ShiplogError(
      'batch-too-large',
      `the batch has ${count} operations, expected at most ${LIMITS.batchOperationsMax}`,
    );
  }
  if (count > 1 && bytes > LIMITS.batchBytesMax) {
    throw new ShiplogError(
      'batch-too-large',
      `the operations take ${bytes} bytes, expected at most ${LIMITS.batchBytesMax} in one batch`,
    );
  }
}

/**
 * Returns the callbacks that report the result of a batch that writes nothing, because it only deletes
 * missing keys.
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

/**
 * Returns whether the request is in the set. Some idempotency keys have two spellings, so the id of the other
 * spelling (`aliasId`) is looked up too.
 */
function isAmong(requestIds: ReadonlySet<string>, { requestId, aliasId }: AliasedRequest): boolean {
  return requestIds.has(requestId) || (aliasId !== undefined && requestIds.has(aliasId));
}
