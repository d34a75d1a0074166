/**
 * Reserves the last free space of the disk for deletes.
 *
 * A delete frees space in the end, but first it needs space in the log and in SQLite's WAL. So once only the
 * reserve is left, a primary refuses all writes except deletes. A replica refuses nothing, because it must
 * apply what the primary commits.
 */
import { ShiplogError } from '../base/errors.ts';
import { MIB } from '../base/limits.ts';
import type { Store } from './table/store.ts';
import type { VisibleTable } from './table/visible-table.ts';

export interface DiskReserveOptions {
  readonly store: Pick<Store, 'freeBytes' | 'sizeBytes' | 'growthBytes'>;
  readonly table: Pick<VisibleTable, 'unappliedBytes'>;
  /** Asks the file system how many bytes are free now. */
  readonly freeBytes: () => Promise<number>;
  /** Called whenever a write is refused because only the space reserved for deletes is left. */
  readonly onRefused: () => void;
}

const DELETES_BYTES = 16 * MIB;
/**
 * Each byte that the store has not applied yet costs disk space three times: in the log, in SQLite's WAL and
 * in the database file.
 */
const COPIES = 3;

export class DiskReserve {
  readonly #options: DiskReserveOptions;

  constructor(options: DiskReserveOptions) {
    this.#options = options;
  }

  /**
   * Checks whether the disk is so full that only deletes may be written.
   * @returns a `disk-full` error with which to refuse other writes, or undefined if there is enough space.
   * The result is a promise only if space may be low, because the free space must then be measured again.
   */
  refusal(): Promise<ShiplogError | undefined> | undefined {
    return this.#leftOf(this.#options.store.freeBytes) >= DELETES_BYTES ? undefined : this.#measure();
  }

  async #measure(): Promise<ShiplogError | undefined> {
    const { store, freeBytes, onRefused } = this.#options;
    // Deleting every row takes no more space than the table's size, so the reserve need not be larger.
    const keptBytes = Math.min(DELETES_BYTES, store.sizeBytes());
    // The next checkpoint will extend the database file, so do not count that space as free. The checkpoint
    // must not fail: without it, neither the log nor SQLite's WAL can shrink.
    const growthBytes = store.growthBytes();
    if (this.#leftOf((await freeBytes()) - growthBytes) >= keptBytes) return undefined;
    onRefused();
    return new ShiplogError(
      'disk-full',
      `the last ${Math.ceil(keptBytes / MIB)} MiB of the disk are left for deletes, which free it`,
      { retryAfterS: 5 },
    );
  }

  /** Estimates the free space that remains once the store has applied all pending operations. */
  #leftOf(freeBytes: number): number {
    return freeBytes - COPIES * this.#options.table.unappliedBytes;
  }
}
