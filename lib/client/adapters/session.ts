/**
 * This store connects express-session to Shiplog. Each session is stored under one key, which expires with
 * the session's cookie.
 */
import session, { type SessionData } from 'express-session';
import { checkOf, guard } from '../calls/arguments.ts';
import type { Client, JsonView } from '../index.ts';
import {
  type AdapterOptions,
  type Cluster,
  type ErrorListener,
  type ReportingOptions,
  clientOf,
  ttlOf,
} from './adapter-options.ts';
import { BackgroundWrites } from './background-writes.ts';
import { readDespiteLoss } from './read-despite-loss.ts';
import { CONSTRUCTORS, SESSION_STORE } from './signatures.ts';

export interface ShiplogStoreOptions extends AdapterOptions, ReportingOptions {
  /** A session lives for this long if its cookie has no expiry. The default is `1d`. */
  readonly ttl?: string;
  /**
   * How long `touch` waits while the cluster confirms no session renewal. After this time, `touch` calls its
   * callback, and the renewal continues in the background. The default is `50ms`.
   */
  readonly writeWait?: string | undefined;
}

type Callback<Result = void> = (error: unknown, result?: Result) => void;

export class ShiplogStore extends session.Store {
  readonly client: Client;
  readonly #prefix: string;
  readonly #ttl: string;
  readonly #sessions: JsonView<SessionData>;
  readonly #renewals: BackgroundWrites;
  /**
   * A client's reads wait for its own writes. With a shared client, they could wait for a renewal that was
   * lost when the primary died.
   */
  readonly #renewalClient: Client;
  /** The ids of the sessions that `touch` has ended, and whose deletion continues in the background. */
  readonly #endedIds = new Set<string>();
  readonly #onError: ErrorListener | undefined;

  static {
    guard(this.prototype, SESSION_STORE);
  }

  constructor(
    cluster: Cluster,
    { prefix = 'session/', ttl = '1d', writeWait = '50ms', onError, ...options }: ShiplogStoreOptions = {},
  ) {
    checkOf('ShiplogStore', CONSTRUCTORS.ShiplogStore)([...arguments]);
    super();
    this.client = clientOf(cluster, options);
    this.#prefix = prefix;
    this.#ttl = ttl;
    this.#sessions = this.client.json(prefix);
    this.#renewals = new BackgroundWrites(writeWait, onError);
    this.#renewalClient = this.client.at(undefined);
    this.#onError = onError;
  }

  get(id: string, callback: Callback<SessionData | null>): void {
    withCallback(callback, async () => {
      if (this.#endedIds.has(id)) return null;
      const found = await readDespiteLoss(() => this.client.entry(this.#prefix + id), this.#onError);
      if (found === undefined) return null;
      const data = JSON.parse(found.value) as Partial<SessionData>;
      // The date inside the session may be stale, because `touch` extends only the key's life.
      if (data.cookie?.expires && found.expires !== undefined) data.cookie.expires = new Date(found.expires);
      return data as SessionData;
    });
  }

  set(id: string, data: SessionData, callback?: Callback): void {
    const ttl = this.#ttlOf(data);
    if (ttl === undefined) return this.destroy(id, callback);
    withCallback(callback, async () => {
      // The session is serialized before the wait, because the caller may go on changing the object.
      const text = JSON.stringify(data);
      await this.#renewals
        .supersede(id, () => this.client.set(this.#prefix + id, text, { ttl }))
        .finally(() => this.#endedIds.delete(id));
    });
  }

  /**
   * Extends the key's expiry without rewriting the session data. A rewrite could undo the work of another
   * request that has changed or destroyed the session meanwhile.
   *
   * express-session delays the HTTP response until `callback` is called. So if the renewal is slow, this
   * method calls `callback` early and lets the renewal continue in the background.
   */
  override touch(id: string, data: SessionData, callback?: Callback): void {
    const ttl = this.#ttlOf(data);
    const send = (): Promise<boolean> =>
      ttl === undefined ? this.#delete(id) : this.#renewalClient.touch(this.#prefix + id, ttl);
    const onUnconfirmed = (): void => {
      if (ttl === undefined) this.#endedIds.add(id);
    };
    withCallback(callback, async () => {
      // A renewal must not take the place of a deletion that is still waiting.
      if (this.#endedIds.has(id)) return;
      // If too many renewals are waiting, this renewal is skipped. The visitor's next request repeats it.
      if (!this.#renewals.isFull) await this.#renewals.run({ key: id, length: 0, send, onUnconfirmed });
    });
  }

  destroy(id: string, callback?: Callback): void {
    withCallback(callback, async () => {
      await this.#renewals.supersede(id, () => this.#delete(id));
    });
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

  #delete(id: string): Promise<boolean> {
    return this.#sessions.del(id).finally(() => this.#endedIds.delete(id));
  }

  /** Returns the session's remaining lifetime, or undefined if its cookie has expired. */
  #ttlOf({ cookie }: Partial<SessionData>): string | undefined {
    if (!cookie?.expires) return this.#ttl;
    const ms = new Date(cookie.expires).getTime() - Date.now();
    return ms > 0 ? ttlOf(ms) : undefined;
  }
}

function withCallback<Result>(callback: Callback<Result> | undefined, work: () => Promise<Result>): void {
  work().then(
    (result) => callback?.(null, result),
    (error: unknown) => callback?.(error),
  );
}
