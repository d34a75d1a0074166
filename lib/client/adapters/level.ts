/**
 * This adapter is an abstract-level database on top of Shiplog. It converts keys and values to text:
 *
 * - Each byte of a key becomes one character. This mapping preserves the order of keys.
 * - A value is stored as it is, if it is valid UTF-8 and does not start with a zero byte.
 * - Any other value is stored as a zero byte followed by base64.
 *
 * With the option `rawBytes`, a value that is not UTF-8 is stored as it is. Reads need no option, because the
 * form with base64 is always UTF-8.
 */
import { Buffer, isUtf8 } from 'node:buffer';
import {
  type AbstractDatabaseOptions,
  AbstractIterator,
  AbstractLevel,
  AbstractSublevel,
} from 'abstract-level';
import { checkOf, guard } from '../calls/arguments.ts';
import type { Client, Entry, ListOptions } from '../index.ts';
import { type AdapterOptions, type Cluster, clientOf } from './adapter-options.ts';
import { CONSTRUCTORS, LEVEL } from './signatures.ts';

export interface ShiplogLevelOptions extends AdapterOptions {
  /** If true, a value that is not UTF-8 is stored as it is, and not in base64. */
  readonly rawBytes?: boolean | undefined;
}

interface Range extends Partial<Readonly<Record<'gt' | 'gte' | 'lt' | 'lte', Buffer>>> {
  readonly reverse: boolean;
  /** The range holds at most this many entries. A negative number means no limit. */
  readonly limit: number;
}

type Operation =
  | { readonly type: 'put'; readonly key: Buffer; readonly value: Buffer }
  | { readonly type: 'del'; readonly key: Buffer };

const MANIFEST = { encodings: { buffer: true }, has: true, implicitSnapshots: false };
/**
 * At the start of a stored value, this marks the rest as base64. Appended to a key, it gives the next key.
 */
const ZERO = '\0';

export class ShiplogLevel<Key = string, Value = string> extends AbstractLevel<Buffer, Key, Value> {
  readonly client: Client;
  readonly #prefix: string;
  readonly #storesRawBytes: boolean;

  static {
    guard(this.prototype, LEVEL);
  }

  constructor(
    cluster: Cluster,
    {
      prefix = 'level/',
      rawBytes = false,
      token,
      tokenFile,
      timeout,
      ca,
      fetch,
      ...options
    }: ShiplogLevelOptions & AbstractDatabaseOptions<Key, Value> = {},
  ) {
    checkOf('ShiplogLevel', CONSTRUCTORS.ShiplogLevel)([...arguments]);
    super(MANIFEST, options);
    this.client = clientOf(cluster, { ...options, token, tokenFile, timeout, ca, fetch });
    this.#prefix = prefix;
    this.#storesRawBytes = rawBytes;
  }

  protected async _get(key: Buffer): Promise<Buffer | undefined> {
    const stored = await this.client.getBytes(keyOf(this.#prefix, key));
    return stored && decoded(stored);
  }

  protected _getMany(keys: readonly Buffer[]): Promise<(Buffer | undefined)[]> {
    return Promise.all(keys.map((key) => this._get(key)));
  }

  protected async _has(key: Buffer): Promise<boolean> {
    return (await this._get(key)) !== undefined;
  }

  protected _hasMany(keys: readonly Buffer[]): Promise<boolean[]> {
    return Promise.all(keys.map((key) => this._has(key)));
  }

  protected async _put(key: Buffer, value: Buffer): Promise<void> {
    await this.client.set(keyOf(this.#prefix, key), this.#encoded(value));
  }

  protected async _del(key: Buffer): Promise<void> {
    await this.client.del(keyOf(this.#prefix, key));
  }

  protected async _batch(operations: readonly Operation[]): Promise<void> {
    await this.client.batch(
      operations.map((each) =>
        each.type === 'put'
          ? { set: keyOf(this.#prefix, each.key), value: this.#encoded(each.value) }
          : { del: keyOf(this.#prefix, each.key) },
      ),
    );
  }

  protected async _clear(range: Range): Promise<void> {
    const { limit, ...whole } = listingOf(this.#prefix, range);
    if (limit === Infinity) return void (await this.client.clear(whole));
    let last: string | undefined;
    for await (const key of this.client.keys({ ...whole, limit })) last = key;
    if (last !== undefined) {
      const bound = range.reverse ? { from: last } : { before: last + ZERO };
      await this.client.clear({ ...whole, ...bound });
    }
  }

  protected _iterator(range: Range): ShiplogIterator {
    return new ShiplogIterator(this, this.#prefix, range);
  }

  protected _sublevel(name: string, options: object): object {
    return new ShiplogSublevel(this, name, options);
  }

  #encoded(value: Buffer): Buffer | string {
    const isStoredAsItIs = isUtf8(value) ? value[0] !== 0 : this.#storesRawBytes;
    return isStoredAsItIs ? value : ZERO + value.toString('base64');
  }
}

/** A plain sublevel takes a string for no options, before its parent can check the call. */
class ShiplogSublevel extends AbstractSublevel<object, Buffer, unknown, unknown> {
  static {
    guard(this.prototype, LEVEL);
  }

  protected _sublevel(name: string, options: object): object {
    return new ShiplogSublevel(this, name, options);
  }
}

class ShiplogIterator extends AbstractIterator<{ readonly client: Client }, Buffer, Buffer> {
  readonly #prefix: string;
  readonly #listing: ListOptions;
  /** The remaining entries, or undefined after a seek outside the range. */
  #entries: AsyncGenerator<Entry<Uint8Array>, void> | undefined;

  constructor(db: { readonly client: Client }, prefix: string, range: Range) {
    super(db, range);
    this.#prefix = prefix;
    this.#listing = listingOf(prefix, range);
    this.#entries = db.client.listBytes(this.#listing);
  }

  protected async _next(): Promise<[Buffer, Buffer] | undefined> {
    const entry = (await this.#entries?.next())?.value;
    return entry
      ? [Buffer.from(entry.key.slice(this.#prefix.length), 'latin1'), decoded(entry.value)]
      : undefined;
  }

  protected _seek(target: Buffer): void {
    const key = keyOf(this.#prefix, target);
    const { from = '', before, reverse } = this.#listing;
    const isWithin = key >= from && (before === undefined || key < before);
    this.#entries = isWithin
      ? this.db.client.listBytes({
          ...this.#listing,
          ...(reverse === true ? { before: key + ZERO } : { from: key }),
        })
      : undefined;
  }
}

function listingOf(prefix: string, { gt, gte, lt, lte, reverse, limit }: Range): ListOptions {
  const from = gte ? keyOf(prefix, gte) : gt && keyOf(prefix, gt) + ZERO;
  const before = lte ? keyOf(prefix, lte) + ZERO : lt && keyOf(prefix, lt);
  return { prefix, from, before, reverse, limit: limit < 0 ? Infinity : limit };
}

function keyOf(prefix: string, key: Buffer): string {
  return prefix + key.toString('latin1');
}

function decoded(stored: Uint8Array): Buffer {
  const bytes = Buffer.from(stored.buffer, stored.byteOffset, stored.length);
  return bytes[0] === 0 && isUtf8(bytes) ? Buffer.from(bytes.toString('latin1', 1), 'base64') : bytes;
}
