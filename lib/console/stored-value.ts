import { markedTypeOf } from '../protocol/collection-mark.ts';
import { measureRoot } from '../redis/protocol/collection-preview.ts';
import { beginsLikeRoot } from '../protocol/pages.ts';
import { bytesOf } from '../client/calls/bytes.ts';

/** A value is a string if its bytes are UTF-8. */
export type StoredValue = string | Uint8Array;

/** The page shows at most this many characters of a value, because megabytes take seconds to lay out. */
export const SHOWN_LENGTH_MAX = 50_000;
export const SHOWN_BYTES_MAX = 4_096;

/** The size of a large collection is that of its members, not of its root. */
export function sizeOf(value: StoredValue): number {
  return typeof value === 'string' ? (measureRoot(value)?.bytes ?? bytesOf(value).length) : value.length;
}

/** Returns true if the value has the mark of a Redis collection. */
export function isMarked(value: StoredValue): boolean {
  return typeof value === 'string' && markedTypeOf(value) !== undefined;
}

/** Returns true for the root of a large collection, whose members are in pages under other keys. */
export function hasPages(value: StoredValue | undefined): boolean {
  return typeof value === 'string' && beginsLikeRoot(value);
}
