/** Where a node gets its tables from: SQLite, or in a simulation, memory. */
import type { Disk } from '../env/disk/disk.ts';
import type { IdempotencyBounds } from './sqlite/idempotency-table.ts';
import { isAsClosed, markOfClosedTable, markOfTableFile } from './sqlite/closed-table.ts';
import { lsnOfFileAlone } from './sqlite/file-position.ts';
import { SqliteStore, createSqliteDatabase } from './sqlite/sqlite-store.ts';
import { type ExpectedSnapshot, SnapshotVerifier } from './snapshot/install.ts';
import type { AppliedState, Store } from './table/store.ts';
import { verifyGeneration } from './verify/directory-verification.ts';
import type { Current } from './directory/data-directory.ts';

export interface StoreProvider {
  /** Makes an empty, synced database; the caller syncs the directory. */
  create(path: string, clusterId: string): Promise<void>;
  open(path: string): Promise<Store>;
  newVerifier(): Verifier;
  /**
   * Tells a table that was closed from what it was before, and from what it will be. Undefined where it was
   * not closed completely.
   */
  markOf(path: string): string | undefined;
  isAsClosed(path: string, mark: string): boolean;
  /** Tells the file of a table from one that somebody has put in its place. Undefined where there is none. */
  fileMarkOf(path: string): string | undefined;
  /**
   * Holds a whole table against its log, before either is opened.
   * @returns what is wrong with them.
   */
  findDamage(disk: Disk, current: Current): Promise<string | undefined>;
}

/** For files that are fetched from a peer. Made before they are there: it may take a while to start. */
export interface Verifier {
  /** @throws ShiplogError `data-directory-invalid` where the file is not what was announced. */
  verify(path: string, expected: ExpectedSnapshot): Promise<AppliedState>;
  close(): Promise<void>;
}

/** @param idempotencyBounds for the answers that a repeat gets; default: 24 hours and a million. */
export const sqliteStores = (idempotencyBounds?: IdempotencyBounds): StoreProvider => ({
  create: (path, clusterId) => Promise.resolve(createSqliteDatabase(path, { clusterId })),
  open: (path) => SqliteStore.open({ path, idempotencyBounds }),
  newVerifier: () => new SnapshotVerifier(),
  markOf: markOfClosedTable,
  isAsClosed,
  fileMarkOf: markOfTableFile,
  findDamage: async (disk, { generation, clusterId, base }) => {
    const { findings, findingCount, log } = await verifyGeneration(
      { disk, comparesValues: false },
      { ...generation, clusterId, base },
    );
    // Rows that changed while the file was being copied are compared with the log, where that reaches back to
    // the copy's beginning.
    const fileLsn = lsnOfFileAlone(generation.databasePath);
    if (findings.length === 0 && fileLsn !== undefined && fileLsn < log.start.lsn) {
      return `store.sqlite is of LSN ${fileLsn}, the log begins after LSN ${log.start.lsn}`;
    }
    // SQLite says many things at once, below a headline.
    const first = findings[0]?.message.split('\n').find((line) => !line.includes('***'));
    return findings.length === 0
      ? undefined
      : `${first ?? 'table and log do not fit together'}${findingCount > 1 ? `, and ${findingCount - 1} more findings` : ''}`;
  },
});

export const SQLITE_STORES: StoreProvider = sqliteStores();
