/**
 * What a row of the table is. Whoever stores, copies, compares or prints whole rows does it by what stands
 * here.
 *
 *   field         in the log (storage/wal/FORMAT.md)   column          in exports and salvage files
 *   key           key                          key             "key"
 *   value         value                        value           "value"
 *   lsn           its place                    lsn
 *   expiresAtMs   expiry, absent = never       expires_at_ms   "expires":"2026-12-23T10:30:00.000Z", absent = never
 *
 * Bytes of a row have four more homes: protocol/operation-codec (log), storage/table/row-cache (memory),
 * storage/table/table-digest (SHA-256) and storage/sqlite/schema (SQLite).
 */
import type { PutOperation } from './operation.ts';
import { mixNumber, mixText, scatter } from '../base/text-hash.ts';

export interface StoredRow {
  readonly value: string;
  /** LSN of the row's last write. */
  readonly lsn: number;
  /** The row's deadline in wall-clock ms since 1970; null = it never expires. */
  readonly expiresAtMs: number | null;
}

export interface KeyedRow extends StoredRow {
  readonly key: string;
}

/** On its way into the table, where a long value stays UTF-8: see `mixText`. */
export type WrittenRow = Omit<KeyedRow, 'value'> & { readonly value: string | Uint8Array };

/** The row that a put leaves behind. */
export function rowOf({ key, value, expiresAtMs }: PutOperation, lsn: number): KeyedRow {
  return { key, value, lsn, expiresAtMs: expiresAtMs ?? null };
}

/** For a SELECT that gives a StoredRow. */
export const ROW_FIELDS = 'value, lsn, expires_at_ms AS expiresAtMs';
/** For a SELECT that gives a KeyedRow. */
export const KEYED_ROW_FIELDS = `key, ${ROW_FIELDS}`;

/** For an INSERT, in the order of `columnsOf`. */
export const ROW_COLUMNS = ['key', 'value', 'lsn', 'expires_at_ms'] as const;

export function columnsOf({
  key,
  value,
  lsn,
  expiresAtMs,
}: WrittenRow): readonly [key: string, value: WrittenRow['value'], lsn: number, expiresAtMs: number | null] {
  return [key, value, lsn, expiresAtMs];
}

/**
 * A number that is hardly ever the same for two rows, and never 0. Nodes of different releases compare sums
 * of it.
 */
export function digestOfRow({ key, value, lsn, expiresAtMs }: WrittenRow): number {
  const ofLsn = mixNumber(lsn, lsn / 2 ** 32);
  const ofKey = mixNumber(mixText(ofLsn, key), key.length);
  const ofValue = mixText(ofKey, value);
  // Releases that know no deadlines have the same number for a row without one.
  const ofAll =
    expiresAtMs === null ? ofValue : mixNumber(mixNumber(ofValue, expiresAtMs), expiresAtMs / 2 ** 32);
  // Neighbours must not have neighbouring numbers: they are added up.
  return scatter(ofAll) || 1;
}

/** What exports and salvage files say of a row. */
export interface RowDocument {
  readonly key: string;
  readonly value: string;
  /** The row's deadline, ISO 8601. */
  readonly expires?: string;
}

/** Of a row, or of the put that makes one. */
export type RowContent = Pick<KeyedRow, 'key' | 'value'> & { readonly expiresAtMs?: number | null };

export function documentOf({ key, value, expiresAtMs }: RowContent): RowDocument {
  return { key, value, ...(typeof expiresAtMs === 'number' && { expires: formatDeadline(expiresAtMs) }) };
}

/** The last one that a date can name. */
const DATE_MS_MAX = 8.64e15;

export function formatDeadline(expiresAtMs: number): string {
  return new Date(Math.min(expiresAtMs, DATE_MS_MAX)).toISOString();
}
