import { counted } from '../../base/counted.ts';
import { collectionPreview } from '../../redis/protocol/collection-preview.ts';
import { type Value, isBinary } from '../../protocol/value.ts';

/** This many bytes show the signature of most file formats. */
const SHOWN_BYTES_MAX = 8;

/**
 * Returns text as it is, and describes a binary value by its size and its first bytes, as in
 * `(binary, 2 bytes: ff 00)`. Raw bytes could control the terminal.
 */
export function describeValue(value: Value): string {
  if (!isBinary(value)) return value;
  return `(binary, ${counted(value.length, 'byte')}: ${leadingHex(value)})`;
}

/** Works like `describeValue`, but puts a collection of the Redis gateway on one line, without its mark. */
export function previewValue(value: Value): string {
  return isBinary(value) ? describeValue(value) : (collectionPreview(value) ?? value);
}

/** Returns the first bytes in hexadecimal, with an ellipsis if there are more. */
export function leadingHex(bytes: Uint8Array): string {
  const pairs = Array.from(bytes.subarray(0, SHOWN_BYTES_MAX), (byte) => byte.toString(16).padStart(2, '0'));
  return `${pairs.join(' ')}${bytes.length > SHOWN_BYTES_MAX ? ' …' : ''}`;
}
