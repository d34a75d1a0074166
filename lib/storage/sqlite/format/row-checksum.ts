/**
 * The checksum that each row of the table `kv` has in its column `digest`, and the one function that checks it.
 *
 * It is `digestOfRow`, cut to a signed 32-bit number so that SQLite stores it in four bytes. The lowest bit marks a
 * binary value. Such a row has all other bits inverted too, so a flip of that bit alone does not pass.
 */
import { type KeyedRow, type WrittenRow, digestOfRow } from '../../../protocol/row.ts';
import { SHORT_TEXT_BYTES_MAX } from '../../../base/text-hash.ts';
import { DamagedRowError } from '../../table/check/table-damage.ts';

/** @param digest the row's `digestOfRow`. */
export function checksumOf(digest: number, isBinary: boolean): number {
  return isBinary ? ~(digest << 1) : digest << 1;
}

export function checksumOfRow(row: KeyedRow): number {
  return checksumOf(digestOfRow(row), typeof row.value !== 'string');
}

export function marksBinary(checksum: number): boolean {
  return (checksum & 1) === 1;
}

/** Returns a stored value in the form that `digestOfRow` needs, without decoding a long text. */
export function hashedValueOf(bytes: Buffer, isBinary: boolean): WrittenRow['value'] {
  return isBinary || bytes.length > SHORT_TEXT_BYTES_MAX ? bytes : bytes.toString();
}

/**
 * Call this wherever a row leaves SQLite.
 * @returns the row's `digestOfRow`.
 * @throws DamagedRowError
 */
export function checkRow(row: WrittenRow, checksum: number): number {
  const digest = digestOfRow(row);
  if (checksumOf(digest, marksBinary(checksum)) !== checksum) throw new DamagedRowError(row.key);
  return digest;
}
