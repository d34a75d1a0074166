/** Creates and opens a node's stores: SQLite in production, memory in the simulation. */
import type { Disk } from '../env/disk/disk.ts';
import type { Logger } from '../env/observe/logger.ts';
import { isAsClosed, markOfClosedTable, markOfTableFile } from './sqlite/check/closed-table.ts';
import {
  SqliteStore,
  type SqliteStoreOptions,
  createSqliteDatabase,
  rewindSqliteDatabase,
} from './sqlite/sqlite-store.ts';
import { type ExpectedSnapshot, SnapshotVerifier } from './snapshot/install.ts';
import type { AppliedState, Store, TableRewind } from './table/store.ts';
import { verifyGeneration } from './verify/directory-verification.ts';
import type { Current } from './directory/data-directory.ts';

export interface StoreProvider {
  /** Makes an empty, synced database; the caller syncs the directory. */
  create(path: string, clusterId: string): Promise<void>;
  /** Migrates a table of an older format, and logs the progress. */
  open(path: string, logger: Logger): Promise<Store>;
  /**
   * Takes a closed table back to `rewind.point`, atomically and durably. The idempotency records after that
   * point are removed, too. A table that has not gone beyond the point stays as it is.
   * @throws ShiplogError `store-failed`, or `disk-full`, after which the call may be repeated.
   */
  rewind(path: string, rewind: TableRewind): Promise<void>;
  newVerifier(): Verifier;
  /**
   * Returns a mark that changes whenever the database file is written, or undefined if the file was not
   * closed cleanly.
   */
  markOf(path: string): string | undefined;
  isAsClosed(path: string, mark: string): boolean;
  /** Returns a mark that changes if the database file is replaced, or undefined if it is missing. */
  fileMarkOf(path: string): string | undefined;
  /**
   * Checks that the database and the log of a copied directory are intact and agree with each other. Call it
   * before opening the database or the log.
   * @returns a description of the damage, or undefined if there is none.
   */
  findDamage(disk: Disk, current: Current): Promise<string | undefined>;
}

/** A verifier is slow to start, so create it before downloading the snapshot. */
export interface Verifier {
  /**
   * @throws ShiplogError `data-directory-invalid` if the file is not the snapshot that the peer announced.
   */
  verify(path: string, expected: ExpectedSnapshot): Promise<AppliedState>;
  close(): Promise<void>;
}

export const sqliteStores = (
  options: Pick<SqliteStoreOptions, 'idempotencyBounds' | 'onMigration'> = {},
): StoreProvider => ({
  create: (path, clusterId) => Promise.resolve(createSqliteDatabase(path, { clusterId })),
  open: (path, logger) => SqliteStore.open({ path, logger, ...options }),
  rewind: rewindSqliteDatabase,
  newVerifier: () => new SnapshotVerifier(),
  markOf: markOfClosedTable,
  isAsClosed,
  fileMarkOf: markOfTableFile,
  findDamage: async (disk, { generation, clusterId, base }) => {
    const { findings, findingCount } = await verifyGeneration(
      { disk, comparesValues: false },
      { ...generation, clusterId, base, isCopy: true },
    );
    // Report only the first problem. SQLite puts several into one message, below a headline with asterisks.
    const first = findings[0]?.message.split('\n').find((line) => !line.includes('***'));
    return findings.length === 0
      ? undefined
      : `${first ?? 'table and log do not fit together'}${findingCount > 1 ? `, and ${findingCount - 1} more findings` : ''}`;
  },
});
