/**
 * Defines a row of the table. All code that stores, copies, compares or prints whole rows uses this file.
 *
 *   field         in the log     SQLite column   in exports and salvage files
 *   key           key            key             "key"
 *   value         value          value           "value", or "base64" for a binary value
 *   lsn           (not stored)   lsn             (not stored)
 *   expiresAtMs   expiry         expires_at_ms   "expires", as an ISO 8601 time
 *
 * The log (storage/wal/FORMAT.md) needs no LSN per put, because its operations are numbered consecutively.
 * A row without an expiry is permanent.
 *
 * Four other modules encode a row's fields: protocol/operation-codec (log), storage/table/cache (memory),
 * storage/table/check/table-digest (SHA-256) and storage/sqlite/format/row-columns (SQLite).
 */
import type { PutOperation } from './operation.ts';
import { type Value, type ValueDocument, valueDocumentOf } from './value.ts';
import { mixNumber, mixShortAscii, mixText, scatter } from '../base/text-hash.ts';

export interface StoredRow {
  readonly value: Value;
  /** LSN of the row's last write. */
  readonly lsn: number;
  /** The row's deadline, in ms since 1970 of cluster time, or null if it never expires. */
  readonly expiresAtMs: number | null;
}

export interface KeyedRow extends StoredRow {
  readonly key: string;
}

/**
 * A row that is being written to the table. A long text may be given as UTF-8 bytes, which avoids decoding
 * it. `digestOfRow` returns the same hash for the bytes as for the string.
 */
export type WrittenRow = Omit<KeyedRow, 'value'> & { readonly value: string | Uint8Array };

/** Returns the row that a put creates. */
export function rowOf({ key, value, expiresAtMs }: PutOperation, lsn: number): KeyedRow {
  return { key, value, lsn, expiresAtMs: expiresAtMs ?? null };
}

/**
 * Returns a row's nonzero 32-bit hash. This function must never change, because nodes of different releases
 * compare sums of these hashes.
 */
export function digestOfRow(row: WrittenRow): number {
  return digestWithExpiry(hashWithoutExpiry(row), row.expiresAtMs);
}

/** The costly half of `digestOfRow`. */
export function hashWithoutExpiry({ key, value, lsn }: WrittenRow): number {
  return mixText(mixNumber(mixText(hashOfLsn(lsn), key), key.length), value);
}

/**
 * Gives `hashWithoutExpiry` for the key in `bytes[start, end)`. Decoding the keys would take a sixth of a scan.
 * @returns undefined unless the key is a short ASCII text.
 */
export function hashWithAsciiKey(
  { value, lsn }: Pick<WrittenRow, 'value' | 'lsn'>,
  bytes: Uint8Array,
  start: number,
  end: number,
): number | undefined {
  const ofKey = mixShortAscii(hashOfLsn(lsn), bytes, start, end);
  return ofKey === undefined ? undefined : mixText(mixNumber(ofKey, end - start), value);
}

function hashOfLsn(lsn: number): number {
  return mixNumber(lsn, lsn / 2 ** 32);
}

/** Completes `digestOfRow` from the result of `hashWithoutExpiry`. */
export function digestWithExpiry(ofValue: number, expiresAtMs: number | null): number {
  // A row without a deadline must keep the hash that it had in releases before keys could expire.
  const ofAll =
    expiresAtMs === null ? ofValue : mixNumber(mixNumber(ofValue, expiresAtMs), expiresAtMs / 2 ** 32);
  // A table's checksum is the sum of its rows' hashes. Without scrambling, small changes in two rows could
  // cancel out.
  return scatter(ofAll) || 1;
}

/** A row as it is written to exports and salvage files. */
export type RowDocument = ValueDocument & {
  readonly key: string;
  /** The row's deadline, ISO 8601. */
  readonly expires?: string;
};

/** A row without its LSN. Both a stored row and a put fit this type. */
export type RowContent = Pick<KeyedRow, 'key' | 'value'> & { readonly expiresAtMs?: number | null };

export function documentOf({ key, value, expiresAtMs }: RowContent): RowDocument {
  return {
    key,
    ...valueDocumentOf(value),
    ...(typeof expiresAtMs === 'number' && { expires: formatDeadline(expiresAtMs) }),
  };
}

/** The latest time that a `Date` can represent. */
const DATE_MS_MAX = 8.64e15;

export function formatDeadline(expiresAtMs: number): string {
  return new Date(Math.min(expiresAtMs, DATE_MS_MAX)).toISOString();
}
