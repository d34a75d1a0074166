/**
 * Converts values between text, bytes and base64, without Node's `Buffer`.
 *
 * To a node, a value is text if its bytes are UTF-8, however it was sent. Any other value is binary. In JSON,
 * a binary value has the field `base64` in place of `value`.
 */
import { unexpected } from '../errors.ts';

/** The fields of a JSON response that may hold a value. */
export interface ValueFields {
  readonly value?: string | null | undefined;
  readonly base64?: string | undefined;
}

/** This decoder keeps a leading byte order mark, which may be part of a stored value. */
const STRICT_UTF8 = new TextDecoder('utf-8', { fatal: true, ignoreBOM: true });
const ENCODER = new TextEncoder();
/** Each byte becomes an argument of `String.fromCharCode`, and runtimes limit the number of arguments. */
const ARGUMENTS_MAX = 8_192;

/** Unlike `instanceof`, this check accepts an array from another realm, such as a Buffer in Jest. */
export function isBytes(value: unknown): value is Uint8Array {
  return ArrayBuffer.isView(value) && Object.prototype.toString.call(value) === '[object Uint8Array]';
}

/** Returns the text of these bytes, or undefined if they are not UTF-8. */
export function textOf(bytes: Uint8Array): string | undefined {
  try {
    return STRICT_UTF8.decode(bytes);
  } catch {
    return undefined;
  }
}

/** Returns a value's bytes in a new array, which shares its memory with nothing. */
export function bytesOf(value: string | Uint8Array): Uint8Array {
  return typeof value === 'string' ? ENCODER.encode(value) : new Uint8Array(value);
}

/**
 * Returns the form in which a value is sent. UTF-8 goes as text. Other bytes are copied,
 * because the caller may change its array before a retry.
 */
export function sendable(value: string | Uint8Array): string | Uint8Array {
  return isBytes(value) ? (textOf(value) ?? bytesOf(value)) : value;
}

export function base64Of(bytes: Uint8Array): string {
  let latin1 = '';
  for (let start = 0; start < bytes.length; start += ARGUMENTS_MAX) {
    latin1 += Reflect.apply(String.fromCharCode, undefined, bytes.subarray(start, start + ARGUMENTS_MAX));
  }
  return btoa(latin1);
}

/**
 * Returns the bytes of a value in a JSON response, or undefined if the fields hold no value.
 * @throws ShiplogError `peer-protocol` for invalid base64.
 */
export function bytesIn({ value, base64 }: ValueFields): Uint8Array | undefined {
  if (base64 === undefined) return value == null ? undefined : bytesOf(value);
  let latin1: string;
  try {
    latin1 = atob(base64);
  } catch {
    return unexpected(base64, 'base64');
  }
  const bytes = new Uint8Array(latin1.length);
  for (let index = 0; index < bytes.length; index += 1) bytes[index] = latin1.charCodeAt(index);
  return bytes;
}
