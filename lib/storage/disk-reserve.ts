/**
 * Reserves the last free space of the disk for the writes that free it.
 *
 * A delete or a worker's pop frees space in the end, but first it needs space in the log and in SQLite's WAL. So
 * once only the reserve is left, a primary refuses ordinary writes. A replica refuses nothing, because it must
 * apply what the primary commits. Instead, it keeps its log from running ahead of its table (see `isLogTooFarAhead`).
 *
 * A node that is short of space also removes log that it would otherwise keep (see wal/retention.ts). That space
 * joins the reserve, so that workers can use it and senders can't fill it.
 */
import { ShiplogError } from '../base/errors.ts';
import { KIB, LIMITS, MIB } from '../base/limits.ts';
import type { Store } from './table/store.ts';
import type { VisibleTable } from './table/visible-table.ts';

export interface DiskReserveOptions {
  readonly store: Pick<Store, 'freeBytes' | 'sizeBytes' | 'growthBytes'> & {
    readonly applied: { readonly lsn: number };
  };
  readonly table: Pick<VisibleTable, 'unappliedBytes'>;
  /** Asks the file system how many bytes are free now. */
  readonly freeBytes: () => Promise<number>;
  /** Returns the size of the log, or Infinity if the log has never lost a segment. */
  readonly shortenedLogBytes: () => number;
  /** The amount of log that the node keeps while it has space. */
  readonly retentionBytesMin: number;
  /** Gives the store a moment to apply the pending operations. Never rejects. */
  readonly applyPending: () => Promise<void>;
  /** Called whenever the primary finds that only the reserve is left. */
  readonly onRefused: () => void;
}

/** Describes a disk whose free space is near the reserve, or within it. */
export interface DiskShortage {
  /** The error for ordinary writes, if only the reserve is left. */
  readonly refusal: ShiplogError | undefined;
  /** Returns true if writes of this kind and of this size in the log may use the reserve. */
  hasRoom(use: ReserveUse, bytes: number): boolean;
}

/**
 * The shares of the reserve's two parts that each kind of write must leave free. Deletes may use all of it.
 * redis/primary/queue-limits/README.md describes the kinds, and gives the reasons for their order.
 */
const SHARES_LEFT = {
  bookkeeping: { base: 7 / 8, log: 1 / 2 },
  declared: { base: 6 / 8, log: 1 / 4 },
  move: { base: 5 / 8, log: 0 },
  removal: { base: 4 / 8, log: 0 },
  return: { base: 3 / 8, log: 0 },
} as const;

export type ReserveUse = keyof typeof SHARES_LEFT;

const BASE_BYTES = 16 * MIB;
/**
 * A shortage begins this far above the reserve, so that the primary already counts dequeues before it rejects
 * the first write.
 */
const APPROACH_BYTES = 16 * MIB;
/** An unapplied byte takes space in the log, in SQLite's WAL and in the database file. */
const COPIES = 3;
/** At worst, each delete changes a page of its own in the table, and one in the index of deadlines. */
const WAL_BYTES_PER_DELETE = 8 * KIB;
/** Fewer pending bytes are not worth a wait for the store. */
const AWAITED_BYTES_MIN = MIB / 4;
/**
 * The store measures the free space only after a transaction, so its figure is old on an idle node, and other
 * programs may have used the space since. With this many pending bytes, the reserve measures it again.
 */
const BURST_BYTES = MIB;

export class DiskReserve {
  readonly #options: DiskReserveOptions;
  /** The free space during the last burst. It is valid until the store's next transaction. */
  #lastCheck: { readonly appliedLsn: number; readonly freeBytes: number } | undefined;

  constructor(options: DiskReserveOptions) {
    this.#options = options;
  }

  /** The result is undefined if the disk has ample room. It is a promise if the free space must be measured. */
  shortage(): Promise<DiskShortage | undefined> | undefined {
    const { store, table } = this.#options;
    if (!this.#isAmple(store.freeBytes)) return this.#measure();
    if (this.#lastCheck?.appliedLsn === store.applied.lsn) return this.#shortageAt(this.#lastCheck.freeBytes);
    return table.unappliedBytes < BURST_BYTES ? undefined : this.#checkBurst();
  }

  /**
   * True if the table should catch up before the log grows further. Otherwise the log could take the space that
   * the next checkpoint needs, and only that checkpoint would let the log shrink.
   */
  get isLogTooFarAhead(): boolean {
    return this.#needsStoreAt(this.#leftOf(this.#options.store.freeBytes));
  }

  /**
   * Returns false if SQLite's WAL might not hold the pages that these deletes change. SQLite applies a frame in one
   * transaction, so the node would be stuck at that frame, and could not free any space.
   */
  hasRoomToDelete({
    operationCount,
    bytes,
  }: {
    readonly operationCount: number;
    readonly bytes: number;
  }): boolean {
    const { store } = this.#options;
    const changedBytes = Math.min(store.sizeBytes(), operationCount * WAL_BYTES_PER_DELETE);
    return operationCount === 0 || this.#leftOf(store.freeBytes) >= bytes + changedBytes;
  }

  async #checkBurst(): Promise<DiskShortage | undefined> {
    const { store, freeBytes } = this.#options;
    this.#lastCheck = { appliedLsn: store.applied.lsn, freeBytes: await freeBytes() };
    return this.#shortageAt(this.#lastCheck.freeBytes);
  }

  #shortageAt(freeBytes: number): Promise<DiskShortage> | undefined {
    return this.#isAmple(freeBytes) ? undefined : this.#measure();
  }

  #isAmple(freeBytes: number): boolean {
    const spareBytes = this.#leftOf(freeBytes) - BASE_BYTES - APPROACH_BYTES;
    return (
      spareBytes >= LIMITS.retentionBytesMin || spareBytes >= this.#missingLogBytes(this.#logShareBytes())
    );
  }

  async #measure(): Promise<DiskShortage> {
    const { store, applyPending, onRefused } = this.#options;
    let leftBytes = await this.#measureLeftBytes();
    // The estimate for pending operations is high, so a burst waits for the store before it is refused.
    if (this.#needsStoreAt(leftBytes)) {
      await applyPending();
      leftBytes = await this.#measureLeftBytes();
    }
    // Deleting every row takes no more space than the table's size, so the reserve need not be larger.
    const baseBytes = Math.min(BASE_BYTES, store.sizeBytes());
    const logShareBytes = this.#logShareBytes();
    const hasRoom: DiskShortage['hasRoom'] = (use, bytes) => {
      const { base, log } = SHARES_LEFT[use];
      return leftBytes - COPIES * bytes >= base * baseBytes + this.#missingLogBytes(log * logShareBytes);
    };
    const reserveBytes = baseBytes + this.#missingLogBytes(logShareBytes);
    if (leftBytes >= reserveBytes) return { refusal: undefined, hasRoom };
    onRefused();
    const message = `the last ${Math.ceil(reserveBytes / MIB)} MiB of the disk are left for deletes and for the workers of queues, which free it`;
    return { refusal: new ShiplogError('disk-full', message, { retryAfterS: 5 }), hasRoom };
  }

  #needsStoreAt(leftBytes: number): boolean {
    const mayLackRoom = leftBytes - COPIES * LIMITS.groupBytesMax < BASE_BYTES;
    return mayLackRoom && this.#options.table.unappliedBytes >= AWAITED_BYTES_MIN;
  }

  async #measureLeftBytes(): Promise<number> {
    const { store, freeBytes } = this.#options;
    // The next checkpoint will extend the database file, so do not count that space as free. The checkpoint
    // must not fail: without it, neither the log nor SQLite's WAL can shrink.
    const growthBytes = store.growthBytes();
    return this.#leftOf((await freeBytes()) - growthBytes);
  }

  /** Estimates the free space that remains once the store has applied all pending operations. */
  #leftOf(freeBytes: number): number {
    return freeBytes - COPIES * this.#options.table.unappliedBytes;
  }

  /** Returns the space that belongs to the log. Writing a table takes at least half its size in log. */
  #logShareBytes(): number {
    const { store, retentionBytesMin } = this.#options;
    return Math.min(retentionBytesMin, LIMITS.retentionBytesMin, store.sizeBytes() / 2);
  }

  #missingLogBytes(wantedBytes: number): number {
    return Math.max(0, wantedBytes - this.#options.shortenedLogBytes());
  }
}
