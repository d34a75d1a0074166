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
   * Checks whether only deletes may be written now. If so, the promise resolves to the error with which to
   * refuse other writes. In the usual case of plenty of free space, this returns undefined instead of a
   * promise.
   */
  refusal(): Promise<ShiplogError | undefined> | undefined {
    return this.#leftOf(this.#options.store.freeBytes) >= DELETES_BYTES ? undefined : this.#measure();
  }

  async #measure(): Promise<ShiplogError | undefined> {
    const { store, freeBytes, onRefused } = this.#options;
    // Reserve no more space than the table's size. That is enough to delete all rows of a small table.
    const keptBytes = Math.min(DELETES_BYTES, store.sizeBytes());
    // The next checkpoint will extend the database file, so count that space as already used. The checkpoint
    // must not run out of space, because neither the log nor SQLite's WAL can shrink without it.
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
