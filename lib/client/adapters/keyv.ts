/** A store for Keyv 5 and 6, and so for cache-manager. Keys are `<prefix><namespace>/<key>`. */
import type { Client } from '../client.ts';
import { type AdapterOptions, type Cluster, clientOf, ttlOf } from './adapter-options.ts';

export class KeyvShiplog {
  /** Keyv assigns the namespace to this field. */
  namespace: string | undefined = undefined;
  /**
   * This store pretends to be etcd. Keyv 5 offers `iterator()` only if it knows the store's `dialect`, and it
   * uses that field for nothing else.
   */
  readonly opts = { dialect: 'etcd', url: '' };
  readonly client: Client;
  readonly #base: string;

  constructor(cluster: Cluster, { prefix = 'keyv/', ...options }: AdapterOptions = {}) {
    this.client = clientOf(cluster, options);
    this.#base = prefix;
  }

  get #prefix(): string {
    return `${this.#base}${encodeURIComponent(this.namespace ?? '')}/`;
  }

  async get(key: string): Promise<string | undefined> {
    return this.client.get(this.#prefix + key);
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

  async set(key: string, value: string, ttlMs?: number): Promise<boolean> {
    await this.client.set(this.#prefix + key, value, { ttl: ttlOf(ttlMs) });
    return true;
  }

  async setMany(
    entries: readonly { readonly key: string; readonly value: string; readonly ttl?: number }[],
  ): Promise<boolean[]> {
    return Promise.all(entries.map(({ key, value, ttl }) => this.set(key, value, ttl)));
  }

  /**
   * Deletes one key. This store has no `deleteMany`, because no result suits both versions of Keyv: Keyv 5
   * expects a single boolean, and Keyv 6 expects one for each key.
   */
  async delete(key: string): Promise<boolean> {
    return this.client.del(this.#prefix + key);
  }

  async clear(): Promise<void> {
    await this.client.clear({ prefix: this.#prefix });
  }

  async *iterator(): AsyncGenerator<[key: string, value: string], void> {
    const prefix = this.#prefix;
    for await (const { key, value } of this.client.list({ prefix })) yield [key.slice(prefix.length), value];
  }
}
