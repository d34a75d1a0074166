/**
 * This adapter is an abstract-level database on top of Shiplog. Level stores bytes and Shiplog stores text,
 * so the adapter converts keys and values:
 *
 * - Each byte of a key becomes one character. This mapping preserves the order of keys.
 * - A value is stored as it is, if it is valid UTF-8 and does not start with a zero byte.
 * - Any other value is stored as a zero byte followed by base64.
 */
import { Buffer, isUtf8 } from 'node:buffer';
import { type AbstractDatabaseOptions, AbstractIterator, AbstractLevel } from 'abstract-level';
import type { Client, Entry, ListOptions } from '../index.ts';
import { type AdapterOptions, type Cluster, clientOf } from './adapter-options.ts';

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
 * The zero character has two uses:
 * - At the start of a stored value, it marks the rest of the value as base64.
 * - Appended to a key, it gives the next possible key in sort order.
 */
const ZERO = '\0';

export class ShiplogLevel<Key = string, Value = string> extends AbstractLevel<Buffer, Key, Value> {
  readonly client: Client;
  readonly #prefix: string;

  constructor(
    cluster: Cluster,
    {
      prefix = 'level/',
      token,
      tokenFile,
      timeout,
      ca,
      fetch,
      ...options
    }: AdapterOptions & AbstractDatabaseOptions<Key, Value> = {},
  ) {
    super(MANIFEST, options);
    this.client = clientOf(cluster, { token, tokenFile, timeout, ca, fetch });
    this.#prefix = prefix;
  }

  protected async _get(key: Buffer): Promise<Buffer | undefined> {
    const text = await this.client.get(keyOf(this.#prefix, key));
    return text === undefined ? text : bytesOf(text);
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
    await this.client.set(keyOf(this.#prefix, key), textOf(value));
  }

  protected async _del(key: Buffer): Promise<void> {
    await this.client.del(keyOf(this.#prefix, key));
  }

  protected async _batch(operations: readonly Operation[]): Promise<void> {
    await this.client.batch(
      operations.map((each) =>
        each.type === 'put'
          ? { set: keyOf(this.#prefix, each.key), value: textOf(each.value) }
          : { del: keyOf(this.#prefix, each.key) },
      ),
    );
  }

  protected async _clear(range: Range): Promise<void> {
    const listing = listingOf(this.#prefix, range);
    if (listing.limit === Infinity) return void (await this.client.clear(listing));
    let last: string | undefined;
    for await (const key of this.client.keys(listing)) last = key;
    if (last !== undefined) {
      await this.client.clear({ ...listing, ...(range.reverse ? { from: last } : { before: last + ZERO }) });
    }
  }

  protected _iterator(range: Range): ShiplogIterator {
    return new ShiplogIterator(this, this.#prefix, range);
  }
}

class ShiplogIterator extends AbstractIterator<{ readonly client: Client }, Buffer, Buffer> {
  readonly #prefix: string;
  readonly #listing: ListOptions;
  /** This generator yields the remaining entries. The field is undefined after a seek outside the range. */
  #entries: AsyncGenerator<Entry, void> | undefined;

  constructor(db: { readonly client: Client }, prefix: string, range: Range) {
    super(db, range);
    this.#prefix = prefix;
    this.#listing = listingOf(prefix, range);
    this.#entries = db.client.list(this.#listing);
  }

  protected async _next(): Promise<[Buffer, Buffer] | undefined> {
    const entry = (await this.#entries?.next())?.value;
    return entry
      ? [Buffer.from(entry.key.slice(this.#prefix.length), 'latin1'), bytesOf(entry.value)]
      : undefined;
  }

  protected _seek(target: Buffer): void {
    const key = keyOf(this.#prefix, target);
    const { from = '', before, reverse } = this.#listing;
    const isWithin = key >= from && (before === undefined || key < before);
    this.#entries = isWithin
      ? this.db.client.list({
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

function textOf(value: Buffer): string {
  return value[0] !== 0 && isUtf8(value) ? value.toString() : ZERO + value.toString('base64');
}

function bytesOf(text: string): Buffer {
  return text.startsWith(ZERO) ? Buffer.from(text.slice(1), 'base64') : Buffer.from(text);
}
