import type { Database } from 'better-sqlite3';
import { receivedResult, runScan } from '../../../lib/storage/sqlite/read/sqlite-scans.ts';
import type { Scanner } from '../../../lib/storage/table/read/scans.ts';

/** Runs the store's scans on a connection of the test. */
export function scannerOf(database: Database): Scanner {
  return { scan: async (name, request) => receivedResult(name, runScan(database, name, request)) };
}
