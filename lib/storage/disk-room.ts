/**
 * Deletes are what frees a full disk, but each takes some room before it frees any: in the log, in SQLite's
 * WAL. So other writes are refused while only that is left. Replicas refuse nothing: they need this room to
 * follow.
 */
import { ShiplogError } from '../base/errors.ts';
import { MIB } from '../base/limits.ts';
import type { Store } from './table/store.ts';
import type { VisibleTable } from './table/visible-table.ts';

export interface DiskRoomOptions {
  readonly store: Pick<Store, 'freeBytes' | 'sizeBytes' | 'growthBytes'>;
  readonly table: Pick<VisibleTable, 'unappliedBytes'>;
  /** As the disk says now. */
  readonly freeBytes: () => Promise<number>;
  /** Called whenever writes are refused. */
  readonly onShort: () => void;
}

const DELETES_BYTES = 16 * MIB;
/**
 * What was written since the store has told how much is free comes into SQLite's WAL, then into the table;
 * and the log has grown.
 */
const COPIES = 3;

export class DiskRoom {
  readonly #options: DiskRoomOptions;

  constructor(options: DiskRoomOptions) {
    this.#options = options;
  }

  /**
   * Why nothing but deletes may be written now. Told at once where there is plenty of room: then undefined.
   */
  refusal(): Promise<ShiplogError | undefined> | undefined {
    return this.#leftOf(this.#options.store.freeBytes) >= DELETES_BYTES ? undefined : this.#look();
  }

  async #look(): Promise<ShiplogError | undefined> {
    const { store, freeBytes, onShort } = this.#options;
    // A table of less needs less.
    const keptBytes = Math.min(DELETES_BYTES, store.sizeBytes());
    // Without room for the next checkpoint nothing frees the disk: the log stays until then, and so does
    // SQLite's WAL.
    const growthBytes = store.growthBytes();
    if (this.#leftOf((await freeBytes()) - growthBytes) >= keptBytes) return undefined;
    onShort();
    return new ShiplogError(
      'disk-full',
      `the last ${Math.ceil(keptBytes / MIB)} MiB of the disk are left for deletes, which free it`,
      { retryAfterS: 5 },
    );
  }

  /** When the table has all that it lacks. */
  #leftOf(freeBytes: number): number {
    return freeBytes - COPIES * this.#options.table.unappliedBytes;
  }
}
