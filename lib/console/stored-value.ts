import { measureHead } from '../protocol/collection-preview.ts';
import { bytesOf } from '../client/calls/bytes.ts';

/** A value is a string if its bytes are UTF-8. */
export type StoredValue = string | Uint8Array;

/** The page shows at most this many characters of a value, because megabytes take seconds to lay out. */
export const SHOWN_LENGTH_MAX = 50_000;
export const SHOWN_BYTES_MAX = 4_096;

/** The size of a large collection is that of its members, not of its head. */
export function sizeOf(value: StoredValue): number {
  return typeof value === 'string' ? (measureHead(value)?.bytes ?? bytesOf(value).length) : value.length;
}
