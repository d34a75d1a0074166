/**
 * Reserves the last free space of the disk for deletes. Deletes free a full disk, but each first needs space
 * in the log and in SQLite's WAL. A primary therefore refuses all other writes once only the reserve is left.
 * A replica refuses nothing, because it must apply what the primary commits.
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
   * - With plenty of free space, returns undefined at once.
   * - Otherwise measures the space. If it is too low, resolves to the error for refusing other writes.
   */
  refusal(): Promise<ShiplogError | undefined> | undefined {
    return this.#leftOf(this.#options.store.freeBytes) >= DELETES_BYTES ? undefined : this.#measure();
  }

  async #measure(): Promise<ShiplogError | undefined> {
    const { store, freeBytes, onRefused } = this.#options;
    // A small table needs a smaller reserve: its own size is enough to delete all its rows.
    const keptBytes = Math.min(DELETES_BYTES, store.sizeBytes());
    // Set aside the space by which the next checkpoint will extend the database file. If that checkpoint
    // failed, neither the log nor SQLite's WAL could shrink.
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
