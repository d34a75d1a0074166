/**
 * Opens exports of the table. Each export reads from its own temporary copy, made at one log position.
 * Reading the live table instead would hold a read transaction open for as long as the client downloads. That
 * would block SQLite's checkpoints, and eventually the writers.
 */
import type { EpochHistory } from '../../protocol/epoch-history.ts';
import { ShiplogError, isDiskFull } from '../../base/errors.ts';
import { LIMITS, MIB } from '../../base/limits.ts';
import type { KeyedRow } from '../../protocol/row.ts';
import type { Disk } from '../../env/disk/disk.ts';
import type { Store, TableCopy } from '../../storage/table/store.ts';

/**
 * The disk space that an export must leave free for the write-ahead log. An export is refused if its copy of
 * the table would leave less.
 */
const FREE_BYTES_MARGIN = 64 * MIB;

export interface TableExportsOptions {
  readonly disk: Disk;
  /**
   * The directory for the temporary copies of the table. The caller must empty it at start-up, because a
   * crash may leave copies behind.
   */
  readonly directory: string;
}

export interface OpenedExport {
  readonly clusterId: string;
  readonly history: EpochHistory;
  /** All rows are as of this LSN. */
  readonly lsn: number;
  readonly rowCount: number;
  rows(): AsyncIterable<KeyedRow>;
  /** Removes the temporary copy of the table. It is safe to call this more than once. */
  close(): Promise<void>;
}

export class TableExports {
  readonly #options: TableExportsOptions;
  #openCount = 0;
  #fileCount = 0;

  constructor(options: TableExportsOptions) {
    this.#options = options;
  }

  /**
   * Opens an export by copying the rows under `prefix`. The copy includes every operation that `store` applied before this
   * call.
   * @throws ShiplogError `overloaded`, `disk-full`, `store-failed`.
   */
  async open(store: Store, prefix = ''): Promise<OpenedExport> {
    if (this.#openCount >= LIMITS.exportsMax) {
      throw new ShiplogError(
        'overloaded',
        `${LIMITS.exportsMax} exports are under way already, each with a copy of the table; try again later`,
      );
    }
    this.#openCount += 1;
    this.#fileCount += 1;
    const path = `${this.#options.directory}/export-${this.#fileCount}.sort`;
    try {
      const copy = await this.#copy(store, path, prefix);
      let closing: Promise<void> | undefined;
      const { clusterId, history, lsn, rowCount } = copy;
      return {
        clusterId,
        history,
        lsn,
        rowCount,
        rows: () => copy.rows(),
        close: () => (closing ??= this.#close(copy)),
      };
    } catch (error) {
      this.#openCount -= 1;
      throw error;
    }
  }

  async #copy(store: Store, path: string, prefix: string): Promise<TableCopy> {
    const { disk, directory } = this.#options;
    const neededBytes = store.sizeBytes() + FREE_BYTES_MARGIN;
    const freeBytes = await disk.freeBytes(directory);
    if (freeBytes < neededBytes) {
      throw new ShiplogError(
        'disk-full',
        `an export needs ${neededBytes} free bytes in ${directory}, there are ${freeBytes}`,
      );
    }
    try {
      return await store.copyTable(path, prefix);
    } catch (error) {
      // The file may have been created, and have kept its name.
      await disk.remove(path).catch(() => {});
      if (isDiskFull(error)) {
        throw new ShiplogError('disk-full', `no space for an export: ${error.message}`, { cause: error });
      }
      throw error;
    }
  }

  async #close(copy: TableCopy): Promise<void> {
    try {
      await copy.close();
    } finally {
      this.#openCount -= 1;
    }
  }
}
