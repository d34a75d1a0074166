/**
 * Works out when a row expires that does not match its checksum. The damage may be in the stored time itself, and
 * deleting a live key would turn an error into a silent loss. So two witnesses judge that time:
 *
 * - The checksum. If it fits the row with one byte of the time changed, or with no time, that is the true time.
 * - The bound of the row's block (see expiry-blocks.ts). Wider damage leaves a time that is almost certainly below it,
 *   or in the far future.
 */
import type { Database } from 'better-sqlite3';
import { type KeyedRow, digestWithExpiry, hashWithoutExpiry } from '../../../protocol/row.ts';
import type { Value } from '../../../protocol/value.ts';
import { blockOf } from '../format/expiry-blocks.ts';
import { checksumOf, marksBinary } from '../format/row-checksum.ts';

/** SQLite stores the times of the next 4,000 years in so many bytes. */
const TIME_BYTES = 6;

export interface DamagedRow extends Pick<KeyedRow, 'key' | 'lsn'> {
  /** Damage can give it any type. */
  readonly value: Value | number | null;
  readonly expiresAtMs: number;
  readonly checksum: number;
  readonly rowId: number;
}

/** Returns Infinity if the row never expires, or if its time or its key is in doubt. */
export function expiryOfDamaged(database: Database, row: DamagedRow): number {
  const { key, value, expiresAtMs, checksum, rowId } = row;
  // A damaged key may be that of another row, which a delete would then hit.
  const indexedRowId = database.prepare('SELECT rowid FROM kv WHERE key = ?').pluck().get(key);
  if (indexedRowId !== rowId) return Infinity;
  const hash = hashWithoutExpiry({ ...row, value: Buffer.isBuffer(value) ? value : String(value) });
  for (const atMs of timesNear(expiresAtMs)) {
    const fits = checksumOf(digestWithExpiry(hash, atMs), marksBinary(checksum)) === checksum;
    if (fits) return atMs ?? Infinity;
  }
  const boundMs = database
    .prepare<[number], number>('SELECT earliest_ms FROM expiry_blocks WHERE block = ?')
    .pluck()
    .get(blockOf(rowId));
  return expiresAtMs >= (boundMs ?? Infinity) ? expiresAtMs : Infinity;
}

function* timesNear(atMs: number): Generator<number | null> {
  yield null;
  for (let unit = 1; unit < 256 ** TIME_BYTES; unit *= 256) {
    const withZero = atMs - (Math.floor(atMs / unit) % 256) * unit;
    for (let byte = 0; byte < 256; byte += 1) yield withZero + byte * unit;
  }
}
