/**
 * The table as reads see it: the store, plus the operations that are in the log but not yet in the store. An
 * operation is visible as soon as it is durable in the log. It stays in memory until the store has it.
 *
 * Operations are collected and applied to the store in large transactions. Per row, that costs a third as
 * much as one transaction per write group. If a caller waits for the store, they are applied at once.
 */
import { ShiplogError, messageOf } from '../../base/errors.ts';
import { retryWhileDiskFull } from '../../env/disk/disk-full-retry.ts';
import type { IdempotencyRecord } from '../../protocol/idempotency-record.ts';
import { LIMITS, MIB } from '../../base/limits.ts';
import type { Batch } from '../../protocol/operation.ts';
import type { OperationCursor } from '../../protocol/operation-codec.ts';
import type { StoredRow } from '../../protocol/row.ts';
import { Broadcast } from '../../base/async/broadcast.ts';
import { Watermark } from '../../base/async/watermark.ts';
import type { Clock, Timer } from '../../env/time/clock.ts';
import type { Logger } from '../../env/observe/logger.ts';
import type { Metrics } from '../../env/observe/metrics.ts';
import { BUFFER_BYTES, planApplying } from './apply-plan.ts';
import type { ClusterTime } from './cluster-time.ts';
import { hashOfKey } from './key-hash.ts';
import { PendingRows } from './pending-rows.ts';
import { RowCache } from './row-cache.ts';
import { StepTimer } from './step-timer.ts';
import type { Backlog } from '../write-throttle.ts';
import type { DueKey, Store, TableDigest } from './store.ts';

export interface VisibleTableOptions {
  readonly store: Store;
  /** The memory for the row cache. With 0, every read goes to the store. */
  readonly cacheBytes: number;
  /** How long operations may accumulate before they are applied. Default: `LIMITS.applyDelayMs`. */
  readonly applyDelayMs?: number;
  readonly clock: Clock;
  readonly time: Pick<ClusterTime, 'nowMs' | 'advanceTo'>;
  readonly logger: Logger;
  readonly metrics: Metrics;
  /** Called after each transaction of the store. */
  readonly onApplied: () => void;
  /** The store failed for good: the node has to stop. */
  readonly onFailed: (error: unknown) => void;
}

interface DigestRequest {
  readonly atLsn: number;
  readonly resolve: (digest: Promise<TableDigest>) => void;
}

/** A buffer of unapplied operations is full at this many operations, or at `BUFFER_BYTES`. */
const BUFFER_OPERATIONS_MAX = 65_536;
/** Only transactions of at least this size measure the store's speed. Fixed costs dominate smaller ones. */
const MEASURED_BYTES_MIN = 1 * MIB;
/**
 * The largest buffer that is kept for reuse after its operations are applied. Very large values can make a
 * buffer grow beyond this size. Such a buffer is dropped to free its memory.
 */
const SPARE_BYTES_MAX = 3 * BUFFER_BYTES;
/** One UTF-16 code unit takes at most this many bytes in UTF-8. */
const CHARACTER_BYTES_MAX = 3;
/**
 * During a shutdown, `applyRest` applies pending operations to the store for at most this long. It starts no
 * transaction after that.
 */
const REST_MS_MAX = 2_000;
/**
 * Transactions end at regular intervals of log time, and this is the base length of an interval.
 *
 * All nodes see the same timestamps in the log, so they end their transactions at the same LSNs. Each node
 * takes a table digest after each transaction. `TableAgreement` can compare only digests of the same LSN.
 */
const COMMON_END_MS = 1_000;

export class VisibleTable implements Backlog {
  readonly visible: Watermark;
  readonly applied: Watermark;
  readonly #options: VisibleTableOptions;
  /**
   * The buffers of operations that the store has not applied yet, oldest first. New batches go into the last.
   */
  readonly #pending: PendingRows[] = [new PendingRows()];
  /** The cleared buffers of the last transaction, which are kept for reuse. */
  #spareBuffers: PendingRows[] = [];
  readonly #transactionTimer: StepTimer;
  #appliedBytesPerMs = 0;
  #plan = planApplying(0, 0);
  /**
   * The number of pending buffers that belong in the next transaction, or 0 if there is no fixed number. It
   * is set to make all nodes end a transaction at the same LSN (see `COMMON_END_MS`).
   */
  #buffersToCommonEnd = 0;
  readonly #cache: RowCache;
  /** Scratch buffers for the request id and the key of a lookup. */
  readonly #idBytes = Buffer.alloc(16);
  readonly #keyBytes = Buffer.allocUnsafeSlow(CHARACTER_BYTES_MAX * LIMITS.keyBytesMax);
  /** The timestamp of the newest batch, by the primary's clock. */
  #newestWallMs = 0;
  #unappliedBytes = 0;
  #writeLevel: number;
  /**
   * The highest LSN passed to `appliedThrough`. A caller is waiting for the operations up to this LSN, so
   * they are applied without the usual delay.
   */
  #hurryLsn = 0;
  /** The timer that runs while operations accumulate for the next transaction. */
  #delay: Timer | undefined;
  #isDelayOver = false;
  /** The number of running digests. Each reads the whole table in its own thread. */
  #digestsUnderWay = 0;
  #digestRequests: DigestRequest[] = [];
  #isApplying = false;
  #isStopped = false;
  #stoppedAtMs: number | undefined;
  readonly #stopping = new AbortController();
  #failure: Error | undefined;
  /** The error of the last transaction, while the store is out of disk space. */
  #fullDisk: ShiplogError | undefined;
  /** Fires when the running series of transactions ends. */
  readonly #idle = new Broadcast();
  /** Fires after each attempt at a transaction and on a stop, so that waiting callers check again. */
  readonly #progress = new Broadcast();

  constructor(options: VisibleTableOptions) {
    this.#options = options;
    this.#cache = new RowCache(
      options.cacheBytes,
      () => options.time.nowMs(),
      (rowCount) => options.metrics.rowsEvicted.increment(rowCount),
    );
    this.#transactionTimer = new StepTimer(options.clock);
    this.#writeLevel = options.store.writeLevel;
    this.visible = new Watermark('visible', options.store.applied.lsn);
    this.applied = new Watermark('applied', options.store.applied.lsn);
  }

  get unappliedBytes(): number {
    return this.#unappliedBytes;
  }

  get headroomBytes(): number {
    return this.#plan.backlogTargetBytes - this.#unappliedBytes;
  }

  get stepMs(): number {
    const isApplying = !this.#isStopped && this.#failure === undefined && this.#fullDisk === undefined;
    return isApplying ? this.#transactionTimer.estimateMs : 0;
  }

  /**
   * The table's format version. Only a release that supports this version can read the table. It rises when a
   * newer kind of write is first used, and never falls. See `protocol/write-level`.
   */
  get writeLevel(): number {
    return this.#writeLevel;
  }

  /** The cache of recently read rows. It always reflects the visible state. */
  get cachedRows(): RowCache {
    return this.#cache;
  }

  /** Returns the current cluster time in ms since 1970. Expiry times are compared with it. */
  nowMs(): number {
    return this.#options.time.nowMs();
  }

  /** Returns the key's row. An expired row counts as missing, even if it has not been deleted yet. */
  get(key: string): StoredRow | undefined {
    const row = this.#rowOf(key);
    return row !== undefined && this.#isOver(row) ? undefined : row;
  }

  /**
   * Returns whether a key has been written or deleted since the caller found it in the store.
   * @param foundAtLsn the LSN that the store had applied when the key was found.
   */
  hasChanged(key: string, foundAtLsn: number): boolean {
    const end = this.#keyBytes.write(key, 'utf8');
    const pending = this.#pendingRow(this.#keyBytes, end, hashOfKey(this.#keyBytes, 0, end));
    if (pending === undefined && this.applied.lsn <= foundAtLsn) return false;
    const row = pending === undefined ? this.#options.store.get(key) : pending;
    return row == null || row.lsn > foundAtLsn;
  }

  /**
   * Returns an upper bound for the LSN of the key's last write:
   * - If that write is not in the store yet, the result is its exact LSN.
   * - Otherwise the result is the last LSN that the store has applied.
   */
  lastLsnOf(key: string): number {
    const end = this.#keyBytes.write(key, 'utf8');
    const hash = hashOfKey(this.#keyBytes, 0, end);
    for (let index = this.#pending.length - 1; index >= 0; index -= 1) {
      const lsn = this.#pending[index]!.lsnOf(this.#keyBytes, 0, end, hash);
      if (lsn !== undefined) return lsn;
    }
    return this.applied.lsn;
  }

  #rowOf(key: string): StoredRow | undefined {
    // A key above the size limit can't exist, and might overflow `#keyBytes`. Comparing characters with a
    // limit in bytes rejects no valid key, because each character takes at least one byte.
    if (key.length > LIMITS.keyBytesMax) return undefined;
    const bytes = this.#keyBytes;
    const end = bytes.write(key, 'utf8');
    const hash = hashOfKey(bytes, 0, end);
    const cached = this.#cache.get(bytes, 0, end, hash);
    if (cached !== undefined) return cached ?? undefined;
    const row = this.#uncachedRow(key, end, hash);
    this.#cache.keep(bytes, 0, end, hash, row);
    return row;
  }

  /**
   * Returns the idempotency record of a request, if the request has been executed before.
   * @param requestId 32 hex digits.
   */
  idempotencyRecordOf(requestId: string): IdempotencyRecord | undefined {
    const id = this.#idBytes;
    id.write(requestId, 'hex');
    for (let index = this.#pending.length - 1; index >= 0; index -= 1) {
      const record = this.#pending[index]!.idempotencyRecordOf(id);
      if (record !== undefined) return record;
    }
    return this.#options.store.idempotencyRecordOf(id);
  }

  /**
   * Returns keys that have expired according to the store, as `Store.dueKeys` does. Pending writes may have
   * changed them since, so check each with `hasChanged`.
   */
  expiredKeys(after: DueKey | undefined, countMax: number): readonly DueKey[] {
    return this.#options.store.dueKeys(this.nowMs(), after, countMax);
  }

  #isOver({ expiresAtMs }: StoredRow): boolean {
    return expiresAtMs !== null && expiresAtMs <= this.nowMs();
  }

  /** Reads a row without the cache. The key's bytes must be in `#keyBytes`. */
  #uncachedRow(key: string, end: number, hash: number): StoredRow | undefined {
    const pending = this.#pendingRow(this.#keyBytes, end, hash);
    return pending === undefined ? this.#options.store.get(key) : (pending ?? undefined);
  }

  /**
   * Returns the key's pending row, null if a pending operation deletes it, or undefined if none affects it.
   */
  #pendingRow(key: Buffer, end: number, hash: number): StoredRow | null | undefined {
    for (let index = this.#pending.length - 1; index >= 0; index -= 1) {
      const row = this.#pending[index]!.get(key, 0, end, hash);
      if (row !== undefined) return row;
    }
    return undefined;
  }

  /** Makes batches that are durable in the log visible to reads, and queues them for the store. */
  show(batches: readonly Batch[]): void {
    for (const batch of batches) {
      const isCommonEnd = this.#isCommonEnd(batch);
      if (isCommonEnd) this.#buffersToCommonEnd = this.#pending.length;
      const newest = this.#pending.at(-1)!;
      (isCommonEnd || isFull(newest) ? this.#beginPending() : newest).add(batch, this.#noteOperation);
      this.#newestWallMs = batch.wallMs;
      this.#unappliedBytes += batch.payload.length;
    }
    this.#options.time.advanceTo(this.#newestWallMs);
    this.visible.advance(batches.at(-1)!.lastLsn);
    this.#startApplying();
  }

  /**
   * Returns whether the next transaction should end just before this batch.
   *
   * It should if the batch is the first of a new time interval (see `COMMON_END_MS`). The exception is a node
   * that is catching up, because it needs large transactions.
   */
  #isCommonEnd({ wallMs }: Batch): boolean {
    if (this.#isApplying || this.#buffersToCommonEnd > 0 || this.#pending.at(-1)!.isEmpty) return false;
    const intervalMs = COMMON_END_MS * this.#plan.gatherFactor;
    return Math.floor(wallMs / intervalMs) !== Math.floor(this.#newestWallMs / intervalMs);
  }

  /** Starts a new pending buffer, which closes the previous one to further batches. */
  #beginPending(): PendingRows {
    const rows = this.#spareBuffers.pop() ?? new PendingRows();
    this.#pending.push(rows);
    return rows;
  }

  readonly #noteOperation = (bytes: Buffer, operation: OperationCursor, hash: number, lsn: number): void => {
    if (operation.flags !== 0 || operation.isIdempotencyRecord) {
      this.#writeLevel = Math.max(this.#writeLevel, operation.writeLevel);
    }
    if (operation.isData) this.#cache.update(bytes, operation, hash, lsn);
  };

  /**
   * Applies backpressure: resolves when at most `bytesMax` of payload are waiting for the store.
   * @throws ShiplogError `disk-full`, `stopping`, or the error with which the store has failed.
   */
  async waitForCapacity(bytesMax = this.#plan.backlogBytesMax): Promise<void> {
    while (this.#unappliedBytes > bytesMax) {
      if (this.#failure !== undefined) throw this.#failure;
      if (this.#isStopped) throw new ShiplogError('stopping', 'this node is stopping; ask another one');
      this.#throwIfFull();
      await this.#progress.next();
    }
  }

  /** Applies the operations up to `lsn` without the usual delay, and resolves once the store has them. */
  appliedThrough(lsn: number, signal?: AbortSignal): Promise<void> {
    this.#hurryLsn = Math.max(this.#hurryLsn, lsn);
    this.#startApplying();
    return this.applied.reached(lsn, signal);
  }

  /**
   * Works like `appliedThrough`, but fails instead of waiting for disk space.
   * @throws ShiplogError `disk-full`.
   */
  async appliedOrFull(lsn: number, signal: AbortSignal): Promise<void> {
    const abandoned = new AbortController();
    const reached = this.appliedThrough(lsn, AbortSignal.any([signal, abandoned.signal]));
    reached.catch(() => {});
    try {
      while (this.applied.lsn < lsn) {
        this.#throwIfFull();
        await Promise.race([reached, this.#progress.next()]);
      }
    } finally {
      abandoned.abort();
    }
  }

  #throwIfFull(): void {
    if (this.#fullDisk === undefined) return;
    throw new ShiplogError('disk-full', `the table has no space: ${this.#fullDisk.message}`, {
      cause: this.#fullDisk,
      retryAfterS: 5,
    });
  }

  /**
   * Computes a digest of the table as it is at `atLsn`.
   *
   * If `atLsn` is inside a batch, the digest is taken at the end of that batch. Batches end at the same LSNs
   * on all nodes, so their digests can still be compared.
   * @throws the signal's reason, if the signal aborts before the table reaches `atLsn`.
   */
  digestAt(atLsn: number, signal?: AbortSignal): Promise<TableDigest> {
    return new Promise((resolve, reject) => {
      if (signal?.aborted === true) {
        reject(signal.reason as Error);
        return;
      }
      const onAbort = (): void => {
        this.#digestRequests = this.#digestRequests.filter((each) => each !== request);
        reject(signal!.reason as Error);
      };
      const request: DigestRequest = {
        atLsn,
        resolve: (digest) => {
          signal?.removeEventListener('abort', onAbort);
          resolve(digest);
        },
      };
      signal?.addEventListener('abort', onAbort, { once: true });
      this.#digestRequests.push(request);
      this.#startApplying();
    });
  }

  /** The number of digest requests whose LSN has not been applied yet. */
  get waitingDigests(): number {
    return this.#digestRequests.length;
  }

  /** Stops starting transactions, and rejects the commits that wait for capacity. */
  beginStop(): void {
    this.#isStopped = true;
    this.#stoppedAtMs ??= this.#options.clock.monotonicMs();
    this.#delay?.cancel();
    this.#stopping.abort(new Error('the table is stopping'));
    this.#progress.fire();
  }

  /** Lets the transaction that is under way finish and begins no other. */
  async stop(): Promise<void> {
    this.beginStop();
    if (this.#isApplying) await this.#idle.next();
  }

  /**
   * Applies the pending operations before the store closes. If time or disk space runs out, the next start
   * replays the rest from the log.
   *
   * Applying them now helps to detect data loss. Suppose that the log loses its end while the node is
   * stopped. The next start notices this only if the store has operations that the log lacks.
   */
  async applyRest(): Promise<void> {
    const { clock, store, logger } = this.#options;
    const endMs = (this.#stoppedAtMs ?? clock.monotonicMs()) + REST_MS_MAX;
    for (const rows of this.#pending) {
      if (rows.isEmpty || this.#failure !== undefined || clock.monotonicMs() > endMs) return;
      try {
        await store.apply(rows.unapplied);
      } catch (error) {
        logger.warn('the table stays behind the log until the next start', { reason: messageOf(error) });
        return;
      }
    }
  }

  #startApplying(): void {
    if (this.#isApplying || this.#isStopped || this.#failure !== undefined) return;
    if (!this.#isDue && this.#digestRequests.length === 0) {
      this.#gather();
      return;
    }
    this.#delay?.cancel();
    this.#delay = undefined;
    this.#isApplying = true;
    this.#applyAll().catch((error: unknown) => this.#fail(error));
  }

  /** True if operations are pending and should be applied now, without waiting for more. */
  get #isDue(): boolean {
    const oldest = this.#pending[0]!;
    if (oldest.isEmpty) return false;
    if (
      this.#isDelayOver ||
      this.#delayMs === 0 ||
      this.#digestRequests.length > 0 ||
      this.#hurryLsn > this.applied.lsn
    ) {
      return true;
    }
    return this.#buffersToCommonEnd > 0 || this.#pending.filter(isFull).length >= this.#plan.gatherFactor;
  }

  get #delayMs(): number {
    return (this.#options.applyDelayMs ?? LIMITS.applyDelayMs) * this.#plan.gatherFactor;
  }

  #gather(): void {
    if (this.#pending[0]!.isEmpty || this.#delay !== undefined) return;
    this.#delay = this.#options.clock.setTimer(this.#delayMs, () => {
      this.#delay = undefined;
      this.#isDelayOver = true;
      this.#startApplying();
    });
  }

  /** Stops applying for good, and wakes the waiting commits so that they see the failure. */
  #fail(error: unknown): void {
    this.#failure = error instanceof Error ? error : new Error(messageOf(error));
    this.#becomeIdle();
    this.#progress.fire();
    this.#options.onFailed(error);
  }

  #becomeIdle(): void {
    this.#isApplying = false;
    this.#idle.fire();
  }

  async #applyAll(): Promise<void> {
    await this.#beginDigests();
    while (this.#isDue && !this.#isStopped) {
      this.#isDelayOver = false;
      const batches = await this.#apply(this.#closeBuffers());
      if (batches === undefined) break;
      this.#release(batches);
      this.#progress.fire();
      this.applied.advance(batches.at(-1)!.lastLsn);
      this.#options.onApplied();
      await this.#beginDigests();
    }
    this.#becomeIdle();
    if (this.#isStopped) return;
    if (
      !this.#pending[0]!.isEmpty ||
      this.#digestRequests.some((request) => request.atLsn <= this.applied.lsn)
    ) {
      this.#startApplying();
    }
  }

  /**
   * Returns the batches that the next transaction may apply. If a digest has been requested at some LSN, they
   * end with the batch that reaches that LSN. The table must pause there for the digest.
   */
  #upToDigest(batches: readonly Batch[]): readonly Batch[] {
    const last = batches.findIndex(({ lastLsn }) =>
      this.#digestRequests.some((request) => request.atLsn <= lastLsn),
    );
    return last === -1 ? batches : batches.slice(0, last + 1);
  }

  /** Chooses the buffers that the next transaction applies. New batches no longer go into these buffers. */
  #closeBuffers(): readonly PendingRows[] {
    const count = Math.min(this.#buffersToCommonEnd || Infinity, this.#plan.buffersMax);
    this.#buffersToCommonEnd = 0;
    const buffers = this.#pending.slice(0, count).filter((rows) => !rows.isEmpty);
    if (buffers.length === this.#pending.length) this.#beginPending();
    return buffers;
  }

  /**
   * Frees the memory of batches that the store has applied. It also adapts the transaction size and the
   * backlog limits to the table's current size and the store's speed.
   */
  #release(batches: readonly Batch[]): void {
    const bytes = batches.reduce((sum, { payload }) => sum + payload.length, 0);
    this.#unappliedBytes -= bytes;
    if (bytes >= MEASURED_BYTES_MIN) this.#appliedBytesPerMs = bytes / this.#transactionTimer.estimateMs;
    const spareBuffers = [];
    while (this.#pending.length > 1 && this.#pending[0]!.noteApplied(batches.at(-1)!.lastLsn)) {
      const rows = this.#pending.shift()!;
      if (rows.sizeBytes > SPARE_BYTES_MAX) continue;
      rows.clear();
      spareBuffers.push(rows);
    }
    this.#spareBuffers = spareBuffers;
    this.#plan = planApplying(this.#options.store.sizeBytes(), this.#appliedBytesPerMs);
  }

  /**
   * Applies the buffered operations to the store in one transaction. If the disk is full, it retries until
   * there is space. The wait loses nothing, because the operations are already in the log.
   * @returns the batches that were applied, or undefined if the table was stopped first.
   */
  #apply(buffers: readonly PendingRows[]): Promise<readonly Batch[] | undefined> {
    const { clock, store, metrics, logger } = this.#options;
    return retryWhileDiskFull({
      clock,
      signal: this.#stopping.signal,
      attempt: async (isRetry) => {
        if (isRetry && this.#isStopped) return undefined;
        // After a full disk, retry with only the oldest buffer. A smaller transaction may fit into the space
        // left.
        const taken = isRetry ? buffers.slice(0, 1) : buffers;
        const batches = this.#upToDigest(taken.flatMap((rows) => rows.unapplied));
        const startedMs = clock.monotonicMs();
        this.#transactionTimer.start();
        await store.apply(batches);
        const durationMs = clock.monotonicMs() - startedMs;
        this.#transactionTimer.finish(durationMs);
        this.#fullDisk = undefined;
        metrics.applySeconds.observe(durationMs / 1000);
        return batches;
      },
      onDiskFull: (error) => {
        if (this.#fullDisk === undefined) {
          logger.warn('the store has no disk space; trying again', { retryMs: LIMITS.diskFullRetryMs });
        }
        this.#fullDisk = error;
        this.#progress.fire();
      },
    });
  }

  async #beginDigests(): Promise<void> {
    const due = this.#digestRequests.filter((request) => request.atLsn <= this.#options.store.applied.lsn);
    if (due.length === 0) return;
    this.#digestRequests = this.#digestRequests.filter((request) => !due.includes(request));
    if (this.#digestsUnderWay >= LIMITS.digestsMax) {
      const refusal = new ShiplogError(
        'overloaded',
        `${LIMITS.digestsMax} digests of this table are being made already`,
      );
      for (const request of due) request.resolve(Promise.reject(refusal));
      return;
    }
    const { begun, digest } = this.#options.store.beginDigest();
    this.#digestsUnderWay += 1;
    const onEnd = (): void => {
      this.#digestsUnderWay -= 1;
    };
    digest.then(onEnd, onEnd);
    for (const request of due) request.resolve(digest);
    // Wait until the digest has opened its read transaction. Ignore an error: the digest's requesters get it,
    // and it must not stop the table.
    await begun.catch(() => {});
  }
}

function isFull(rows: PendingRows): boolean {
  return rows.operationCount >= BUFFER_OPERATIONS_MAX || rows.payloadBytes >= BUFFER_BYTES;
}
