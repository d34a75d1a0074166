import type { Database } from 'better-sqlite3';

/** The number of pages in SQLite's WAL, and how many of them a checkpoint has copied to the database file. */
interface WalPages {
  readonly log: number;
  readonly checkpointed: number;
}

/** `writtenBytes` is what the transaction added to SQLite's WAL. */
export function measureWalGrowth<Result>(
  database: Database,
  transaction: () => Result,
): { readonly result: Result; readonly writtenBytes: number } {
  const before = walPagesOf(database);
  const result = transaction();
  const after = walPagesOf(database);
  // A transaction overwrites the WAL from its start if a checkpoint has copied all pages.
  const hasRestarted = before.checkpointed === before.log || after.log < before.log;
  const pageCount = Math.max(0, hasRestarted ? after.log : after.log - before.log);
  return { result, writtenBytes: pageCount * (database.pragma('page_size', { simple: true }) as number) };
}

export function walPagesOf(database: Database): WalPages {
  // In the mode NOOP, the pragma only reports the counts, and copies nothing.
  const [pages] = database.pragma('wal_checkpoint(NOOP)') as [WalPages];
  return pages;
}
