/** Implements table/read/scans.ts. Each scan is a function of a connection, so any thread can run it. */
import type { Database } from 'better-sqlite3';
import type { ScanName, ScanRequest, ScanResult } from '../../table/read/scans.ts';
import type { EntryWitness } from '../check/entry-check.ts';
import { readEvictionSlice } from './eviction-scan.ts';
import { readDeadlineSlice, readDueRows } from './expiry-reads.ts';
import { type SentKeyPage, countKeys, readKeyPage, readUsageSlice } from './key-pages.ts';
import { receivedRow } from '../format/row-columns.ts';
import { readKeysOfRows, readRowIds, readStoredKeys } from './row-order-reads.ts';
import { readRowUsageSlice } from './row-usage-scan.ts';

type SentResult<Name extends ScanName> = Name extends 'keyPage' ? SentKeyPage : ScanResult<Name>;

const SCANS: {
  readonly [Name in ScanName]: (
    database: Database,
    request: ScanRequest<Name>,
    hints?: EntryWitness,
  ) => SentResult<Name>;
} = {
  keyPage: readKeyPage,
  countKeys,
  countRows: (database) => database.prepare<[], number>('SELECT count(*) FROM kv').pluck().get()!,
  usageSlice: readUsageSlice,
  rowUsageSlice: readRowUsageSlice,
  evictionSlice: readEvictionSlice,
  rowIds: readRowIds,
  keysOfRows: readKeysOfRows,
  storedKeys: readStoredKeys,
  deadlineSlice: readDeadlineSlice,
  dueRows: readDueRows,
};

/** Returns the result in the form in which it crosses between threads. */
export function runScan<Name extends ScanName>(
  database: Database,
  name: Name,
  request: ScanRequest<Name>,
  hints?: EntryWitness,
): SentResult<Name> {
  return SCANS[name](database, request, hints);
}

export function receivedResult<Name extends ScanName>(name: Name, sent: unknown): ScanResult<Name> {
  if (name !== 'keyPage') return sent as ScanResult<Name>;
  const page = sent as SentKeyPage;
  const entries = page.entries.map((entry) =>
    typeof entry === 'string' ? { key: entry } : receivedRow(entry),
  );
  return { ...page, entries } as ScanResult<Name>;
}
