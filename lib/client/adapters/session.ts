/**
 * A store for express-session. Each session is stored under one key, which expires with the session's cookie.
 */
import session, { type SessionData } from 'express-session';
import type { Client } from '../client.ts';
import type { JsonView } from '../json-view.ts';
import { type AdapterOptions, type Cluster, clientOf } from './adapter-options.ts';

export interface ShiplogStoreOptions extends AdapterOptions {
  /** The lifetime of sessions whose cookie has no expiry. Default: `1d`. */
  readonly ttl?: string;
}

type Callback<Result = void> = (error: unknown, result?: Result) => void;

export class ShiplogStore extends session.Store {
  readonly client: Client;
  readonly #prefix: string;
  readonly #ttl: string;
  readonly #sessions: JsonView<SessionData>;

  constructor(cluster: Cluster, { prefix = 'session/', ttl = '1d', ...options }: ShiplogStoreOptions = {}) {
    super();
    this.client = clientOf(cluster, options);
    this.#prefix = prefix;
    this.#ttl = ttl;
    this.#sessions = this.client.json(prefix);
  }

  get(id: string, callback: Callback<SessionData | null>): void {
    withCallback(callback, async () => {
      const found = await this.client.entry(this.#prefix + id);
      if (found === undefined) return null;
      const data = JSON.parse(found.value) as Partial<SessionData>;
      // Take the cookie's expiry date from the key. The date inside the stored session may be stale, because
      // `touch` extends the key's life without rewriting the session.
      if (data.cookie?.expires && found.expires !== undefined) data.cookie.expires = new Date(found.expires);
      return data as SessionData;
    });
  }

  set(id: string, data: SessionData, callback?: Callback): void {
    const ttl = this.#ttlOf(data);
    if (ttl === undefined) this.destroy(id, callback);
    else withCallback(callback, async () => void (await this.#sessions.set(id, data, { ttl })));
  }

  /**
   * Extends the key's expiry without rewriting the session data. A rewrite could undo the work of another
   * request that has changed or destroyed the session meanwhile.
   */
  override touch(id: string, data: SessionData, callback?: Callback): void {
    const ttl = this.#ttlOf(data);
    if (ttl === undefined) this.destroy(id, callback);
    else withCallback(callback, async () => void (await this.client.touch(this.#prefix + id, ttl)));
  }

  destroy(id: string, callback?: Callback): void {
    withCallback(callback, async () => void (await this.#sessions.del(id)));
  }

  override all(callback: Callback<(SessionData & { readonly id: string })[]>): void {
    withCallback(callback, async () => {
      const all = [];
      for await (const { key, value } of this.#sessions.list()) all.push({ ...value, id: key });
      return all;
    });
  }

  override length(callback: Callback<number>): void {
    withCallback(callback, () => this.client.count({ prefix: this.#prefix }));
  }

  override clear(callback?: Callback): void {
    withCallback(callback, async () => void (await this.client.clear({ prefix: this.#prefix })));
  }

  /** Returns the session's remaining lifetime, or undefined if its cookie has expired. */
  #ttlOf({ cookie }: Partial<SessionData>): string | undefined {
    if (!cookie?.expires) return this.#ttl;
    const ms = new Date(cookie.expires).getTime() - Date.now();
    return ms > 0 ? `${ms}ms` : undefined;
  }
}

function withCallback<Result>(callback: Callback<Result> | undefined, work: () => Promise<Result>): void {
  work().then(
    (result) => callback?.(null, result),
    (error: unknown) => callback?.(error),
  );
}
