/**
 * Stores keys of any length under one prefix, although a node accepts only keys of up to 1,024 bytes.
 *
 *     kind of key   stored key                                                stored value
 *     ordinary      <prefix><key>                                             <value>
 *     long          <prefix>~shiplog-long/<start of key>~<SHA-256 of key>     <key as JSON>\n<value>
 *
 * A long key keeps its start in the stored key, so that a range of keys can still be listed and deleted.
 * The value holds the whole key, so that a listing can return the whole key.
 */
import { CodedError } from '../../base/coded-error.ts';
import { isBytes } from '../calls/bytes.ts';
import type { Client, ReadValue } from '../index.ts';
import { mayQueueCalls } from '../queues/may-queue-calls.ts';

const KEY_BYTES_MAX = 1_024;
const LONG_KEYS = '~shiplog-long/';
/** The stored form of a long key ends with a tilde and 64 hexadecimal digits. */
const DIGEST_BYTES = 65;
const ENCODER = new TextEncoder();

export class KeySpace {
  readonly #client: Client;
  readonly #prefix: string;
  readonly #longPrefix: string;
  /** The room after the prefix. A longer key is stored as a long key. */
  readonly #keyBytesMax: number;
  #lastDigest: Promise<unknown> | undefined;

  constructor(client: Client, prefix: string) {
    this.#client = client;
    this.#prefix = prefix;
    this.#longPrefix = prefix + LONG_KEYS;
    this.#keyBytesMax = KEY_BYTES_MAX - ENCODER.encode(prefix).length;
  }

  async entry(key: string): Promise<ReadValue | undefined> {
    if (this.#isOrdinary(key)) return this.#client.entry(this.#prefix + key);
    const found = await this.#client.entry(await this.#storedLongKeyOf(key));
    return found && { ...found, value: unpack(found.value).value };
  }

  /** @throws ShiplogError `bad-request` for bytes, such as from a custom serializer: all reads expect text. */
  async set(key: string, value: string, ttl: string | undefined): Promise<void> {
    if (isBytes(value)) throw new CodedError('bad-request', 'the value is a Uint8Array, expected a string');
    if (this.#isOrdinary(key)) await this.#client.set(this.#prefix + key, value, { ttl });
    else await this.#client.set(await this.#storedLongKeyOf(key), pack(key, value), { ttl });
  }

  /** Deletes a key, and returns whether the key existed. */
  async del(key: string): Promise<boolean> {
    return this.#client.del(this.#isOrdinary(key) ? this.#prefix + key : await this.#storedLongKeyOf(key));
  }

  /** Yields all keys that begin with `start`. */
  async *keys(start: string): AsyncGenerator<string, void> {
    if (this.#isOrdinary(start)) {
      for await (const storedKey of this.#client.keys({ prefix: this.#prefix + start })) {
        const key = this.ordinaryKeyOf(storedKey);
        if (key !== undefined) yield key;
      }
    }
    for await (const { key } of this.longEntries(start)) yield key;
  }

  /** Yields all keys that begin with `start`, with their values. */
  async *entries(start: string): AsyncGenerator<{ readonly key: string; readonly value: string }, void> {
    if (this.#isOrdinary(start)) {
      for await (const { key: storedKey, value } of this.#client.list({ prefix: this.#prefix + start })) {
        const key = this.ordinaryKeyOf(storedKey);
        if (key !== undefined) yield { key, value };
      }
    }
    yield* this.longEntries(start);
  }

  /** Deletes all keys that begin with `start`. */
  async clear(start: string): Promise<void> {
    if (this.#shorten(start) === start) {
      await Promise.all(this.storedPrefixesOf(start).map((prefix) => this.#client.clear({ prefix })));
      return;
    }
    // The stored form of a long key cuts off the end of `start`, so a delete by prefix could hit other keys.
    for await (const key of this.keys(start)) await this.del(key);
  }

  /** Returns the disjoint prefixes under which the keys that begin with `start` are stored. */
  storedPrefixesOf(start: string): readonly string[] {
    const shortened = this.#shorten(start);
    if (start === '') return [this.#prefix];
    return [this.#prefix + shortened, this.#longPrefix + shortened];
  }

  /** Yields the long keys that begin with `start`, each with its value and its stored form. */
  async *longEntries(
    start: string,
    signal?: AbortSignal,
  ): AsyncGenerator<{ readonly key: string; readonly value: string; readonly storedKey: string }, void> {
    const prefix = this.#longPrefix + this.#shorten(start);
    for await (const stored of this.#client.list({ prefix, signal })) {
      const { key, value } = unpack(stored.value);
      if (key.startsWith(start)) yield { key, value, storedKey: stored.key };
    }
  }

  /** Converts a stored key to the caller's key. Returns undefined for the stored form of a long key. */
  ordinaryKeyOf(storedKey: string): string | undefined {
    return storedKey.startsWith(this.#longPrefix) ? undefined : storedKey.slice(this.#prefix.length);
  }

  /** Looks up the long key that has this stored form. Returns undefined if the key does not exist. */
  async readLongKey(storedKey: string): Promise<string | undefined> {
    const stored = await this.#client.get(storedKey);
    return stored === undefined ? undefined : unpack(stored).key;
  }

  /** A key is stored as a long key if it is too long, has no UTF-8 form, or could overwrite a long key. */
  #isOrdinary(key: string): boolean {
    // A UTF-16 unit takes at most three bytes, so a short key need not be encoded.
    const fits = 3 * key.length <= this.#keyBytesMax || ENCODER.encode(key).length <= this.#keyBytesMax;
    return fits && key.isWellFormed() && !key.startsWith(LONG_KEYS);
  }

  async #storedLongKeyOf(key: string): Promise<string> {
    const hashing = crypto.subtle.digest('SHA-256', ENCODER.encode(JSON.stringify(key)));
    // Digests finish in any order, but the writes have to reach the client in the order of their calls.
    const inOrder = this.#lastDigest?.then(() => hashing) ?? hashing;
    if (mayQueueCalls()) this.#lastDigest = inOrder;
    const digest = await inOrder;
    const hex = Array.from(new Uint8Array(digest), (byte) => byte.toString(16).padStart(2, '0')).join('');
    return `${this.#longPrefix}${this.#shorten(key)}~${hex}`;
  }

  /** Returns as many whole characters of `key` as fit into the stored form of a long key. */
  #shorten(key: string): string {
    const room = new Uint8Array(Math.max(0, this.#keyBytesMax - LONG_KEYS.length - DIGEST_BYTES));
    return key.slice(0, ENCODER.encodeInto(key, room).read).toWellFormed();
  }
}

function pack(key: string, value: string): string {
  return `${JSON.stringify(key)}\n${value}`;
}

function unpack(stored: string): { readonly key: string; readonly value: string } {
  const end = stored.indexOf('\n');
  return { key: JSON.parse(stored.slice(0, end)) as string, value: stored.slice(end + 1) };
}
