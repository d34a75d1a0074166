/**
 * This store connects Keyv 5 and 6, and thereby cache-manager, to Shiplog. The stored key depends on the
 * version of Keyv:
 *
 *     Keyv 5   <prefix><namespace>/<key>     Keyv 5 also puts `<namespace>:` before each key by default.
 *     Keyv 6   <prefix>/<namespace>::<key>   Without a namespace, the stored key is `<prefix>/<key>`.
 */
import type { Client } from '../index.ts';
import {
  type AdapterOptions,
  type Cluster,
  type ErrorListener,
  type ReportingOptions,
  clientOf,
  ttlOf,
} from './adapter-options.ts';
import { BackgroundWrites } from './background-writes.ts';
import { KeySpace } from './key-space.ts';
import { readDespiteLoss } from './read-despite-loss.ts';

export interface KeyvShiplogOptions extends AdapterOptions, ReportingOptions {
  /**
   * When the cluster confirms no write for this long, `set` returns false and its write continues in the
   * background. The default is `200ms`.
   */
  readonly writeWait?: string | undefined;
}

/** Keyv's default format ends with the entry's expiry time, in milliseconds since 1970. */
const EXPIRES_AT_END = /"expires":(\d+(?:\.\d+)?)\}$/;
/** Keyv checks an entry's expiry time shortly after this store does. This margin covers the delay. */
const EXPIRY_MARGIN_MS = 5;

export class KeyvShiplog {
  /**
   * This store pretends to be etcd. Keyv 5 offers `iterator()` only if it knows the store's `dialect`, and
   * Keyv 5 uses the dialect for nothing else.
   */
  readonly opts = { dialect: 'etcd', url: '' };
  readonly client: Client;
  readonly #keys: KeySpace;
  readonly #writes: BackgroundWrites;
  readonly #onError: ErrorListener | undefined;
  #namespace: string | undefined;
  /** If Keyv 6 uses this store, all keys begin with this text, followed by the namespace. */
  #keyv6Start: string | undefined;
  /** This field is true if several instances of Keyv 6 use this store. */
  #isShared = false;

  constructor(
    cluster: Cluster,
    { prefix = 'keyv/', writeWait = '200ms', onError, ...options }: KeyvShiplogOptions = {},
  ) {
    this.client = clientOf(cluster, options);
    this.#keys = new KeySpace(this.client, prefix);
    this.#writes = new BackgroundWrites(writeWait, onError);
    this.#onError = onError;
  }

  get namespace(): string | undefined {
    return this.#namespace;
  }

  /** Keyv assigns its namespace to this property. */
  set namespace(namespace: string | undefined) {
    // An exception would be clearer than a warning, but Keyv's own test suite shares a store in this way.
    if (this.#isShared && namespace !== this.#namespace) {
      globalThis.process?.emitWarning?.(
        `Several Keyv instances share one KeyvShiplog, so all of them use the namespace ${namespace}. ` +
          'Give each Keyv a store of its own, such as new KeyvShiplog(store.client).',
      );
    }
    this.#namespace = namespace;
  }

  /**
   * Keyv 6 reads this property once when it adopts a store, and Keyv 5 never reads it. No other sign tells
   * the versions apart, so this getter prepares the store for Keyv 6.
   *
   * Keyv 6 clears a namespace key by key unless the store has `deleteMany`. Only Keyv 6 may see that method,
   * because Keyv 5 would expect one boolean from the method instead of one for each key.
   */
  get capabilities(): undefined {
    if (this.#keyv6Start === undefined) {
      this.#keyv6Start = this.#start;
      this.#namespace = undefined;
      const deleteMany = async (keys: readonly string[]): Promise<boolean[]> =>
        Promise.all(keys.map((key) => this.delete(key)));
      Object.assign(this, { deleteMany });
    } else {
      this.#isShared = true;
    }
    return undefined;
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
    const fullKey = this.#start + key;
    const send = (): Promise<void> => this.#keys.set(fullKey, value, ttlOf(ttlMs));
    return this.#writes.run({ key: fullKey, length: value.length, send });
  }

  async setMany(
    entries: readonly { readonly key: string; readonly value: string; readonly ttl?: number }[],
  ): Promise<boolean[]> {
    return Promise.all(entries.map(({ key, value, ttl }) => this.set(key, value, ttl)));
  }

  /** A deletion waits for the client's whole timeout, because a lost deletion would leave a stale entry. */
  async delete(key: string): Promise<boolean> {
    const fullKey = this.#start + key;
    await this.#writes.supersede(fullKey);
    return this.#keys.del(fullKey);
  }

  async clear(): Promise<void> {
    const start = this.#start;
    await this.#writes.supersedeAll(start);
    await this.#keys.clear(start);
  }

  async *iterator(): AsyncGenerator<[key: string, value: string], void> {
    const start = this.#start;
    for await (const { key, value } of this.#keys.entries(start)) {
      if (!hasExpired(value)) yield [key.slice(start.length), value];
    }
  }

  /** Returns the text that all keys of the current namespace begin with, after the store's prefix. */
  get #start(): string {
    if (this.#keyv6Start === undefined) return `${encodeURIComponent(this.#namespace ?? '')}/`;
    return this.#namespace ? `${this.#keyv6Start}${this.#namespace}::` : this.#keyv6Start;
  }
}

/**
 * Returns whether Keyv would treat a stored value as expired. The cluster expires a key slightly later than
 * Keyv does. If Keyv saw such a value, Keyv would delete the key during a read, and so wait for a primary.
 */
function hasExpired(value: string): boolean {
  const expires = EXPIRES_AT_END.exec(value.slice(-40))?.[1];
  return value.startsWith('{"value":') && Number(expires) < Date.now() + EXPIRY_MARGIN_MS;
}
