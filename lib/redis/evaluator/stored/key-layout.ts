/**
 * Maps the Redis keys of one database to keys of the store. Redis allows any bytes in a key, but the store
 * accepts only short UTF-8 keys, so other keys are hashed.
 *
 *     kind of key    stored key                              stored value
 *     ordinary       <prefix><key>                           <value>
 *     any other      <prefix>~shiplog-long/<SHA-256 of key>  <key as JSON>\n<value>
 *
 * A qualified key (qualified-key.ts) is mapped by the layout of its own database.
 */
import { isUtf8 } from 'node:buffer';
import { hash } from 'node:crypto';
import { LIMITS } from '../../../base/limits.ts';
import { PAGE_MARK, PAGE_SUFFIX_BYTES, pageKeyOf } from '../../../protocol/pages.ts';
import type { Bytes } from '../resp/reply.ts';
import { databaseOfKey, isQualified, plainKey } from './qualified-key.ts';

const HASHED_KEYS = '~shiplog-long/';
const NOT_ASCII = /[\x80-\xff]/;

export class KeyLayout {
  readonly prefix: string;
  readonly gatewayPrefix: string;
  readonly hashedPrefix: string;
  readonly #keyBytesMax: number;
  #siblings: Map<number, KeyLayout> | undefined;

  /** @param gatewayPrefix what precedes the database's number in `prefix`. Only qualified keys need it. */
  constructor(prefix: string, gatewayPrefix = prefix) {
    this.prefix = prefix;
    this.gatewayPrefix = gatewayPrefix;
    this.hashedPrefix = prefix + HASHED_KEYS;
    this.#keyBytesMax = LIMITS.keyBytesMax - Buffer.byteLength(prefix);
  }

  static ofDatabase(gatewayPrefix: string, index: number): KeyLayout {
    return new KeyLayout(`${gatewayPrefix}${index}/`, gatewayPrefix);
  }

  /** Identifies a key among those of all databases, at less cost than `storedKey`. */
  prefixedKey(key: Bytes): string {
    return isQualified(key) ? this.#layoutOf(key).prefix + plainKey(key) : this.prefix + key;
  }

  isOrdinary(key: Bytes): boolean {
    if (isQualified(key)) return this.#layoutOf(key).isOrdinary(plainKey(key));
    if (key.length > this.#keyBytesMax || key.startsWith(HASHED_KEYS) || key.includes(PAGE_MARK)) {
      return false;
    }
    return !NOT_ASCII.test(key) || isUtf8(Buffer.from(key, 'latin1'));
  }

  storedKey(key: Bytes): string {
    if (isQualified(key)) return this.#layoutOf(key).storedKey(plainKey(key));
    if (!this.isOrdinary(key)) return this.hashedPrefix + hash('sha256', Buffer.from(key, 'latin1'));
    return this.prefix + (NOT_ASCII.test(key) ? Buffer.from(key, 'latin1').toString() : key);
  }

  /**
   * A collection can be paged if its key leaves room for a page's suffix, and is not hashed. A hashed key's
   * value begins with the original key, so nodes would not recognize it as a root.
   */
  hasRoomForPages(key: Bytes): boolean {
    if (isQualified(key)) return this.#layoutOf(key).hasRoomForPages(plainKey(key));
    return key.length + PAGE_SUFFIX_BYTES <= this.#keyBytesMax && this.isOrdinary(key);
  }

  pageKey(key: Bytes, id: string): string {
    return pageKeyOf(this.storedKey(key), id);
  }

  storedValue(key: Bytes, value: Bytes): string | Buffer {
    return sendable(this.isOrdinary(key) ? value : withKey(plainKey(key), value));
  }

  valueIn(key: Bytes, stored: string | Uint8Array): Bytes {
    const bytes = bytesOfValue(stored);
    return this.isOrdinary(key) ? bytes : valueAfterKey(bytes);
  }

  /** Returns the Redis key at the start of a hashed key's value, or undefined if it does not match. */
  keyIn(storedKey: string, stored: Uint8Array): Bytes | undefined {
    const key = claimedKeyIn(stored);
    return key !== undefined && this.storedKey(key) === storedKey ? key : undefined;
  }

  #layoutOf(qualified: Bytes): KeyLayout {
    const index = databaseOfKey(qualified)!;
    this.#siblings ??= new Map();
    if (!this.#siblings.has(index)) {
      this.#siblings.set(index, KeyLayout.ofDatabase(this.gatewayPrefix, index));
    }
    return this.#siblings.get(index)!;
  }
}

/** Returns the value of a hashed key, which begins with the original key. */
export function withKey(key: Bytes, value: Bytes): Bytes {
  return `${JSON.stringify(key)}\n${value}`;
}

export function valueAfterKey(stored: Bytes): Bytes {
  return stored.slice(stored.indexOf('\n') + 1);
}

/** Returns the key with which a value begins, if any. The caller must check it against the hash. */
export function claimedKeyIn(stored: Uint8Array): Bytes | undefined {
  try {
    const key: unknown = JSON.parse(latin1Of(stored).split('\n', 1)[0]!);
    return typeof key === 'string' ? key : undefined;
  } catch {
    return undefined;
  }
}

/**
 * Returns true if a key prefix ends like that of a Redis database: with the database's number and a slash.
 */
export function isDatabasePrefix(prefix: string): boolean {
  return /\d\/$/.test(prefix);
}

/**
 * Returns ASCII as a string and other bytes as a Buffer, so that Shiplog's client does not re-encode them as
 * UTF-8.
 */
export function sendable(bytes: Bytes): string | Buffer {
  return Buffer.byteLength(bytes) === bytes.length ? bytes : Buffer.from(bytes, 'latin1');
}

/** Converts a stored value, which is text or binary, to a string with one character per byte. */
export function bytesOfValue(value: string | Uint8Array): Bytes {
  if (typeof value !== 'string') return latin1Of(value);
  return Buffer.byteLength(value) === value.length ? value : Buffer.from(value).toString('latin1');
}

export function latin1Of(bytes: Uint8Array): Bytes {
  return Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length).toString('latin1');
}
