/**
 * This store connects Keyv 5 and 6, and thereby cache-manager, to Shiplog. The stored key depends on the
 * version of Keyv:
 *
 *     Keyv 5   <prefix><namespace>/<key>     Keyv 5 also puts `<namespace>:` before each key by default.
 *     Keyv 6   <prefix>/<namespace>::<key>   Without a namespace, the stored key is `<prefix>/<key>`.
 *
 * This store must not have a `deleteMany` method. Without that method, each instance of Keyv 6 puts its own
 * namespace before its keys, so several instances can share one store. With that method, Keyv 6 would assign
 * its namespace to the store, and all instances would use the namespace that was assigned last.
 */
import { type Signatures, checkOf, guard } from '../calls/arguments.ts';
import type { Client } from '../index.ts';
import {
  type AdapterOptions,
  type Cluster,
  type ErrorListener,
  type ReportingOptions,
  clientOf,
  lifetimeMsOf,
} from './adapter-options.ts';
import { BackgroundWrites } from './background-writes.ts';
import { BatchedDeletes } from './batched-deletes.ts';
import { CacheKeys } from './cache-keys.ts';
import { KeySpace } from './key-space.ts';
import { readDespiteLoss } from './read-despite-loss.ts';
import { CONSTRUCTORS, KEYV } from './signatures.ts';

export interface KeyvShiplogOptions extends AdapterOptions, ReportingOptions {
  /**
   * When the cluster confirms no write for this long, `set` returns false and its write continues in the
   * background. By default, `set` does so after 200 ms only if no primary answers, and waits otherwise.
   */
  readonly writeWait?: string | undefined;
  /**
   * @deprecated The store ignores this option, so give it to Keyv. Keyv passes no lifetime for an entry that it
   * keeps for ever, and a default in the store would make that entry expire.
   */
  readonly ttl?: number | undefined;
}

/** Keyv's default format ends with the entry's expiry time, in milliseconds since 1970. */
const EXPIRES_AT_END = /"expires":(\d+(?:\.\d+)?)\}$/;
/** Keyv checks an entry's expiry time shortly after this store does. This margin covers the delay. */
const EXPIRY_MARGIN_MS = 5;
/** Keyv 6 puts this text between its namespace and a key. */
const KEYV_6_SEPARATOR = '::';

type KeyvEntry = [key: string, value: string];

export class KeyvShiplog {
  /** Keyv 5 assigns its namespace to this field. */
  namespace: string | undefined = undefined;
  /** Keyv 5 offers `iterator()` only for a `dialect` that it knows, and uses the dialect for nothing else. */
  readonly opts = { dialect: 'etcd', url: '' };
  readonly client: Client;
  readonly #keys: CacheKeys;
  readonly #deletes: BatchedDeletes;
  readonly #onError: ErrorListener | undefined;

  static {
    guard(this.prototype, KEYV satisfies Signatures<KeyvShiplog>);
  }

  constructor(
    cluster: Cluster,
    { prefix = 'keyv/', writeWait, onError, ...options }: KeyvShiplogOptions = {},
  ) {
    checkOf('KeyvShiplog', CONSTRUCTORS.KeyvShiplog)([...arguments]);
    this.client = clientOf(cluster, options);
    const writes =
      writeWait === undefined
        ? new BackgroundWrites('200ms', onError, () => hasPrimary(this.client))
        : new BackgroundWrites(writeWait, onError);
    this.#keys = new CacheKeys(new KeySpace(this.client, prefix), writes);
    this.#deletes = new BatchedDeletes((fullKey) => this.#keys.del(fullKey), onError);
    this.#onError = onError;
  }

  async get(key: string): Promise<string | undefined> {
    const fullKey = this.#start + key;
    const found = await readDespiteLoss(() => this.#keys.entry(fullKey), this.#onError);
    return found === undefined || hasExpired(found.value) ? undefined : found.value;
  }

  async getMany(keys: readonly string[]): Promise<(string | undefined)[]> {
    return Promise.all(keys.map((key) => this.get(key)));
  }

  async has(key: string): Promise<boolean> {
    return (await this.get(key)) !== undefined;
  }

  async hasMany(keys: readonly string[]): Promise<boolean[]> {
    return Promise.all(keys.map((key) => this.has(key)));
  }

  /**
   * Returns true if the cluster has confirmed the write, and false if the write continues in the background.
   */
  async set(key: string, value: string, ttlMs?: number): Promise<boolean> {
    return this.#keys.set(this.#start + key, value, lifetimeMsOf(ttlMs, 1));
  }

  async setMany(
    entries: readonly { readonly key: string; readonly value: string; readonly ttl?: number }[],
  ): Promise<boolean[]> {
    return Promise.all(entries.map(({ key, value, ttl }) => this.set(key, value, ttl)));
  }

  /**
   * Deletes a key. Unlike `set`, this method does not stop waiting after `writeWait`, but only at the
   * client's timeout. A deletion that failed unnoticed would leave a stale entry.
   */
  async delete(key: string): Promise<boolean> {
    return this.#deletes.delete(this.#start + key);
  }

  async clear(): Promise<void> {
    await this.#keys.clear(this.#start);
  }

  /** @param namespace the namespace of the calling Keyv. With Keyv 5 it always equals `this.namespace`. */
  iterator(namespace?: string): AsyncGenerator<KeyvEntry, void> {
    return namespace && namespace !== this.namespace ? this.#keyv6Entries(namespace) : this.#entries('');
  }

  async *#entries(keyStart: string): AsyncGenerator<KeyvEntry, void> {
    const start = this.#start;
    for await (const { key, value } of this.#keys.entries(start + keyStart)) {
      if (!hasExpired(value)) yield [key.slice(start.length), value];
    }
  }

  /**
   * Yields the entries of a namespace for Keyv 6, which calls this method to iterate and also to clear.
   *
   * To clear, Keyv 6 lists the entries without reading their values, and then deletes the keys one by one. So
   * if no value was read, this method prepares to batch those deletions.
   */
  async *#keyv6Entries(namespace: string): AsyncGenerator<KeyvEntry, void> {
    const start = this.#start;
    const unconfirmedKeys = new Set(this.#keys.replacedKeys(start + namespace));
    let isValueRead = false;
    const listedKeys: string[] = [];
    const observed = (key: string, value: string | undefined): KeyvEntry => {
      if (!isValueRead && key.startsWith(namespace + KEYV_6_SEPARATOR)) listedKeys.push(start + key);
      const get = (): string | undefined => {
        isValueRead = true;
        return value;
      };
      return Object.defineProperty<KeyvEntry>([key, ''], 1, { get });
    };
    for await (const [key, value] of this.#entries(namespace)) {
      unconfirmedKeys.delete(start + key);
      yield observed(key, value);
    }
    // A clear must also delete the keys whose write is still in the background, or has failed. Those keys are
    // yielded without a value, so Keyv 6 skips them when it iterates.
    for (const fullKey of unconfirmedKeys) yield observed(fullKey.slice(start.length), undefined);
    if (!isValueRead) this.#deletes.expect(listedKeys);
  }

  /** The `<namespace>/` part of a stored key, right after the store's prefix. */
  get #start(): string {
    return `${encodeURIComponent(this.namespace ?? '')}/`;
  }
}

/** A client from an earlier copy of this package can't tell, so its writes are waited for. */
async function hasPrimary(client: Partial<Client>): Promise<boolean> {
  return (await client.hasPrimary?.()) ?? true;
}

/**
 * Returns whether Keyv would treat a stored value as expired. The cluster expires a key slightly later than
 * Keyv does. If Keyv saw such a value, Keyv would delete the key during a read, and so wait for a primary.
 */
function hasExpired(value: string): boolean {
  const expires = EXPIRES_AT_END.exec(value.slice(-40))?.[1];
  return value.startsWith('{"value":') && Number(expires) < Date.now() + EXPIRY_MARGIN_MS;
}
