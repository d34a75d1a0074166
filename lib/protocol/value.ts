/**
 * The value of a key. A value is any sequence of bytes, and has exactly one form inside a node: a string if the
 * bytes are UTF-8, and a Buffer otherwise. A value in a Buffer is called binary.
 *
 * A Buffer that is read from the log or the table owns its memory. So it keeps no frame or cache alive, and
 * does not change when those are overwritten.
 */
import { isText } from '../base/utf8.ts';

export type Value = string | Buffer;

export function isBinary(value: Value): value is Buffer {
  return typeof value !== 'string';
}

/** Returns the value that consists of these bytes. It shares no memory with them. */
export function valueOf(bytes: Buffer, start = 0, end: number = bytes.length): Value {
  return copyValue(bytes, start, end, !isText(bytes, start, end));
}

/** Works like `valueOf` for a caller that knows whether the bytes are UTF-8, and saves the scan. */
export function copyValue(bytes: Buffer, start: number, end: number, isBinaryValue: boolean): Value {
  if (!isBinaryValue) return bytes.toString('utf8', start, end);
  // A slice of Node's buffer pool would keep the whole pool alive.
  const copy = Buffer.allocUnsafeSlow(end - start);
  bytes.copy(copy, 0, start, end);
  return copy;
}

export function isSameValue(one: Value | undefined, other: Value | undefined): boolean {
  return typeof one === 'object' && typeof other === 'object' ? one.equals(other) : one === other;
}

/** The members that hold a value in a JSON object: `value` for text, or `base64` for a binary value. */
export type ValueDocument =
  | { readonly value: string; readonly base64?: never }
  | { readonly base64: string; readonly value?: never };

export function valueDocumentOf(value: Value): ValueDocument {
  return isBinary(value) ? { base64: value.toString('base64') } : { value };
}

/**
 * Returns whether a text is standard base64 with padding. Node's decoder skips any other character in silence.
 * On a large value, a search for a wrong character is faster than a pattern that matches the whole text.
 */
export function isBase64(text: string): boolean {
  if (text.length % 4 !== 0 || /[^A-Za-z0-9+/=]/.test(text)) return false;
  const paddingStart = text.indexOf('=');
  return paddingStart === -1 || ['=', '=='].includes(text.slice(paddingStart));
}

/** Returns the value in a document. The caller must have checked its `base64` with `isBase64`. */
export function valueInDocument(document: ValueDocument): Value {
  return document.base64 === undefined ? document.value : valueOf(Buffer.from(document.base64, 'base64'));
}
