/**
 * What reads see: durable operations at once from memory, all others from the store. The applier
 * moves operations from memory to the store in transactions that are much larger than the write groups:
 * per row that costs a third, so it lets some gather first, unless somebody waits for the store. They
 * leave memory only when the store's own reads show them.
 */
import { ShiplogError, messageOf } from '../../base/errors.ts';
import { retryWhileDiskFull } from '../../env/disk/disk-full-retry.ts';
import type { IdempotencyRecord } from '../../protocol/idempotency-record.ts';
import { LIMITS, MIB } from '../../base/limits.ts';
import type { Batch } from '../../protocol/operation.ts';
import type { OperationCursor } from '../../protocol/operation-codec.ts';
import type { StoredRow } from '../../protocol/row.ts';
import { Watermark } from '../../base/async/watermark.ts';
import type { Clock, Timer } from '../../env/time/clock.ts';
import type { Logger } from '../../env/observe/logger.ts';
import type { Metrics } from '../../env/observe/metrics.ts';
import type { ClusterTime } from './cluster-time.ts';
import { hashOfKey } from './key-hash.ts';
import { PendingRows } from './pending-rows.ts';
import { RowCache } from './row-cache.ts';
import type { DueKey, Store, TableDigest } from './store.ts';

export interface VisibleTableOptions {
  readonly store: Store;
  /** Memory for rows that were read lately; 0 = every read asks the store. */
  readonly cacheBytes: number;
  /** How long operations may gather before they are applied; 0 = not at all. Default: LIMITS.applyDelayMs. */
  readonly applyDelayMs?: number;
  readonly clock: Clock;
  readonly time: Pick<ClusterTime, 'nowMs' | 'hasBeen'>;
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

/** One transaction of the store, about: short enough to be waited for, large enough to pay. */
const TRANSACTION_OPERATIONS_MAX = 65_536;
const TRANSACTION_BYTES_MAX = 8 * MIB;
/** A value as large as it may be leaves more behind than is worth keeping. */
const SPARE_BYTES_MAX = 3 * TRANSACTION_BYTES_MAX;
/** A character has at most so many bytes. */
const CHARACTER_BYTES_MAX = 3;
/** A stop does not wait longer before it begins another transaction. */
const REST_MS_MAX = 2_000;
/**
 * Where a second begins by the clock that is in the log, all nodes end a transaction: see
 * `storage/table/table-agreement`.
 */
const COMMON_END_MS = 1_000;

export class VisibleTable {
  readonly visible: Watermark;
  readonly applied: Watermark;
  readonly #options: VisibleTableOptions;
  /** The oldest first, each for one transaction. The last one takes what becomes visible. */
  readonly #pending: PendingRows[] = [new PendingRows()];
  /** One that can be used again. */
  #sparePending: PendingRows | undefined;
  readonly #cache: RowCache;
  /** The request id, and the key, that are looked for. */
  readonly #idBytes = Buffer.alloc(16);
  readonly #keyBytes = Buffer.allocUnsafeSlow(CHARACTER_BYTES_MAX * LIMITS.keyBytesMax);
  /** Of the newest batch, by the primary's clock. */
  #newestWallMs = 0;
  #unappliedBytes = 0;
  #writeLevel: number;
  /** Up to here somebody waits for the store. */
  #hurryLsn = 0;
  /** Runs while operations gather. */
  #delay: Timer | undefined;
  #isDelayOver = false;
  /** Each reads the whole table, in a thread of its own. */
  #digestsUnderWay = 0;
  #digestRequests: DigestRequest[] = [];
  #isApplying = false;
  #isStopped = false;
  readonly #stopping = new AbortController();
  #failure: Error | undefined;
  /** Why the store takes nothing for now. */
  #fullDisk: ShiplogError | undefined;
  #idleWaiters: (() => void)[] = [];
  #roomWaiters: (() => void)[] = [];

  constructor(options: VisibleTableOptions) {
    this.#options = options;
    this.#cache = new RowCache(
      options.cacheBytes,
      () => options.time.nowMs(),
      (rowCount) => options.metrics.rowsEvicted.increment(rowCount),
    );
    this.#writeLevel = options.store.writeLevel;
    this.visible = new Watermark('visible', options.store.applied.lsn);
    this.applied = new Watermark('applied', options.store.applied.lsn);
  }

  get unappliedBytes(): number {
    return this.#unappliedBytes;
  }

  /** Of all writes that it has, or had: see `protocol/write-level`. */
  get writeLevel(): number {
    return this.#writeLevel;
  }

  /** Rows that were read lately, as they are visible now. */
  get cachedRows(): RowCache {
    return this.#cache;
  }

  /** By which keys expire, in ms since 1970. */
  nowMs(): number {
    return this.#options.time.nowMs();
  }

  /** Undefined from the row's deadline on, though it may take a while until it is deleted. */
  get(key: string): StoredRow | undefined {
    const row = this.#rowOf(key);
    return row !== undefined && this.#isOver(row) ? undefined : row;
  }

  /**
   * Whether a key that the store had at `foundAtLsn` was written or deleted since. Memory tells, until the
   * store moves on.
   */
  hasChanged(key: string, foundAtLsn: number): boolean {
    const end = this.#keyBytes.write(key, 'utf8');
    const pending = this.#pendingRow(this.#keyBytes, end, hashOfKey(this.#keyBytes, 0, end));
    if (pending === undefined && this.applied.lsn <= foundAtLsn) return false;
    const row = pending === undefined ? this.#options.store.get(key) : pending;
    return row == null || row.lsn > foundAtLsn;
  }

  /** Of the last operation on this key, or of a later one where the store has it. */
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
    // Longer than any key, whatever its characters.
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
   * The first answer to a request that may come again.
   * @param requestId 32 hex digits.
   */
  answerTo(requestId: string): IdempotencyRecord | undefined {
    const id = this.#idBytes;
    id.write(requestId, 'hex');
    for (let index = this.#pending.length - 1; index >= 0; index -= 1) {
      const answer = this.#pending[index]!.answerTo(id);
      if (answer !== undefined) return answer;
    }
    return this.#options.store.answerTo(id);
  }

  /**
   * Expired keys that the store still has, as `Store.dueKeys`. What has happened to them since, `isExpired`
   * knows.
   */
  expiredKeys(after: DueKey | undefined, countMax: number): readonly DueKey[] {
    return this.#options.store.dueKeys(this.nowMs(), after, countMax);
  }

  /**
   * Whether there is a row, and its deadline has passed. Nobody will ask for it again: it takes no room from
   * rows that are read.
   */
  isExpired(key: string): boolean {
    const end = this.#keyBytes.write(key, 'utf8');
    const row = this.#uncachedRow(key, end, hashOfKey(this.#keyBytes, 0, end));
    return row !== undefined && this.#isOver(row);
  }

  #isOver({ expiresAtMs }: StoredRow): boolean {
    return expiresAtMs !== null && expiresAtMs <= this.nowMs();
  }

  /** Of the key whose bytes are in `#keyBytes`. */
  #uncachedRow(key: string, end: number, hash: number): StoredRow | undefined {
    const pending = this.#pendingRow(this.#keyBytes, end, hash);
    return pending === undefined ? this.#options.store.get(key) : (pending ?? undefined);
  }

  /** Null where the key is deleted, undefined where the store knows. */
  #pendingRow(key: Buffer, end: number, hash: number): StoredRow | null | undefined {
    for (let index = this.#pending.length - 1; index >= 0; index -= 1) {
      const row = this.#pending[index]!.get(key, 0, end, hash);
      if (row !== undefined) return row;
    }
    return undefined;
  }

  /** Makes durable batches visible. */
  show(batches: readonly Batch[]): void {
    for (const batch of batches) {
      const newest = this.#pending.at(-1)!;
      (isFull(newest) || this.#isCommonEnd(batch) ? this.#beginPending() : newest).add(
        batch,
        this.#noteOperation,
      );
      this.#newestWallMs = batch.wallMs;
      this.#unappliedBytes += batch.payload.length;
    }
    this.#options.time.hasBeen(this.#newestWallMs);
    this.visible.advance(batches.at(-1)!.lastLsn);
    this.#startApplying();
  }

  /**
   * Whether a transaction should end before this batch. Who has much to catch up with makes large ones
   * instead.
   */
  #isCommonEnd({ wallMs }: Batch): boolean {
    const [newest] = this.#pending;
    return (
      this.#pending.length === 1 &&
      !newest!.isEmpty &&
      Math.floor(wallMs / COMMON_END_MS) !== Math.floor(this.#newestWallMs / COMMON_END_MS)
    );
  }

  /** From here on, the rows that were the newest take no more. */
  #beginPending(): PendingRows {
    const rows = this.#sparePending ?? new PendingRows();
    this.#sparePending = undefined;
    this.#pending.push(rows);
    return rows;
  }

  readonly #noteOperation = (bytes: Buffer, operation: OperationCursor, hash: number, lsn: number): void => {
    if (operation.flags !== 0 || operation.isAnswer) {
      this.#writeLevel = Math.max(this.#writeLevel, operation.writeLevel);
    }
    if (operation.isData) this.#cache.renew(bytes, operation, hash, lsn);
  };

  /**
   * Resolves when the store has caught up far enough to take more: it lacks at most `bytesMax` of payload.
   * @throws ShiplogError `disk-full` where it finds no space, `stopping`, or what the store failed with: it
   * will not take more.
   */
  async room(bytesMax: number = LIMITS.unappliedBytesMax): Promise<void> {
    while (this.#unappliedBytes > bytesMax) {
      if (this.#failure !== undefined) throw this.#failure;
      if (this.#isStopped) throw new ShiplogError('stopping', 'this node is stopping; ask another one');
      this.#throwIfFull();
      await new Promise<void>((resolve) => this.#roomWaiters.push(resolve));
    }
  }

  /** Resolves once the store has everything up to `lsn`, for which it does not wait any longer. */
  appliedThrough(lsn: number, signal?: AbortSignal): Promise<void> {
    this.#hurryLsn = Math.max(this.#hurryLsn, lsn);
    this.#startApplying();
    return this.applied.reached(lsn, signal);
  }

  /**
   * As `appliedThrough`, for who has no use for the store until there is space.
   * @throws ShiplogError `disk-full` where it finds none.
   */
  async appliedOrFull(lsn: number, signal: AbortSignal): Promise<void> {
    const givenUp = new AbortController();
    const reached = this.appliedThrough(lsn, AbortSignal.any([signal, givenUp.signal]));
    reached.catch(() => {});
    try {
      while (this.applied.lsn < lsn) {
        this.#throwIfFull();
        await Promise.race([reached, new Promise<void>((resolve) => this.#roomWaiters.push(resolve))]);
      }
    } finally {
      givenUp.abort();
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
   * A digest of the table at the first end of a batch at or after `atLsn`, the same on every node.
   * Rejects with the signal's reason when aborted before that position came.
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

  /** Digests that wait for their position. */
  get waitingDigests(): number {
    return this.#digestRequests.length;
  }

  /** Begins no other transaction, and turns away who waits for room. */
  beginStop(): void {
    this.#isStopped = true;
    this.#delay?.cancel();
    this.#stopping.abort(new Error('the table is stopping'));
    this.#wakeRoomWaiters();
  }

  /** Lets the transaction that is under way finish and begins no other. */
  async stop(): Promise<void> {
    this.beginStop();
    if (this.#isApplying) await new Promise<void>((resolve) => this.#idleWaiters.push(resolve));
  }

  /**
   * The last thing before the store is closed. A replay would bring back the rest, too, but only the store
   * can say that a log was cut short while nobody ran. What takes too long, or finds no room, is left to the
   * replay.
   */
  async applyRest(): Promise<void> {
    const { clock, store, logger } = this.#options;
    const endMs = clock.monotonicMs() + REST_MS_MAX;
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

  /** There is something to apply, and no reason to let more come first. */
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
    return this.#pending.length > 1 || isFull(oldest);
  }

  get #delayMs(): number {
    return this.#options.applyDelayMs ?? LIMITS.applyDelayMs;
  }

  #gather(): void {
    if (this.#pending[0]!.isEmpty || this.#delay !== undefined) return;
    this.#delay = this.#options.clock.setTimer(this.#delayMs, () => {
      this.#delay = undefined;
      this.#isDelayOver = true;
      this.#startApplying();
    });
  }

  /** Nothing is applied any more, and nobody may go on waiting for it. */
  #fail(error: unknown): void {
    this.#failure = error instanceof Error ? error : new Error(messageOf(error));
    this.#becomeIdle();
    this.#wakeRoomWaiters();
    this.#options.onFailed(error);
  }

  #becomeIdle(): void {
    this.#isApplying = false;
    for (const resolve of this.#idleWaiters.splice(0)) resolve();
  }

  #wakeRoomWaiters(): void {
    for (const resolve of this.#roomWaiters.splice(0)) resolve();
  }

  async #applyAll(): Promise<void> {
    await this.#beginDigests();
    while (this.#isDue && !this.#isStopped) {
      const rows = this.#pending[0]!;
      if (this.#pending.length === 1) this.#beginPending();
      this.#isDelayOver = false;
      const batches = this.#upToDigest(rows.unapplied);
      if (!(await this.#apply(batches))) break;
      for (const { payload } of batches) this.#unappliedBytes -= payload.length;
      if (rows.noteApplied(batches.length)) this.#forgetOldest();
      this.#wakeRoomWaiters();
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

  /** A digest is of the state after exactly the batch that reaches its LSN. */
  #upToDigest(batches: readonly Batch[]): readonly Batch[] {
    const last = batches.findIndex(({ lastLsn }) =>
      this.#digestRequests.some((request) => request.atLsn <= lastLsn),
    );
    return last === -1 ? batches : batches.slice(0, last + 1);
  }

  #forgetOldest(): void {
    const rows = this.#pending.shift()!;
    if (rows.sizeBytes > SPARE_BYTES_MAX) return;
    rows.clear();
    this.#sparePending = rows;
  }

  /**
   * SQLite without space pauses here; `room` tells the writers, once it is too far behind. Nothing is lost
   * meanwhile.
   * @returns false where the table was stopped before there was room.
   */
  #apply(batches: readonly Batch[]): Promise<boolean> {
    const { clock, store, metrics, logger } = this.#options;
    return retryWhileDiskFull({
      clock,
      signal: this.#stopping.signal,
      attempt: async (isRetry) => {
        if (isRetry && this.#isStopped) return false;
        const startedMs = clock.monotonicMs();
        await store.apply(batches);
        this.#fullDisk = undefined;
        metrics.applySeconds.observe((clock.monotonicMs() - startedMs) / 1000);
        return true;
      },
      onDiskFull: (error) => {
        if (this.#fullDisk === undefined) {
          logger.warn('the store has no disk space; trying again', { retryMs: LIMITS.diskFullRetryMs });
        }
        this.#fullDisk = error;
        this.#wakeRoomWaiters();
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
    // A digest that can't be made is the asker's trouble, not the table's.
    await begun.catch(() => {});
  }
}

function isFull(rows: PendingRows): boolean {
  return rows.operationCount >= TRANSACTION_OPERATIONS_MAX || rows.payloadBytes >= TRANSACTION_BYTES_MAX;
}
