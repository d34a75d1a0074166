import type { CallOptions, Change, Entry, SetOptions, WriteOptions, Written } from './call-types.ts';
import type { Client, ListOptions } from './client.ts';
import type { WatchOptions } from './watch.ts';

/**
 * The keys under one prefix, named without it, with values as JSON. Nothing checks that a stored value is a
 * `Value`.
 */
export class JsonView<Value> {
  readonly #db: Client;
  readonly #prefix: string;

  constructor(db: Client, prefix: string) {
    this.#db = db;
    this.#prefix = prefix;
  }

  async get(key: string, options?: CallOptions): Promise<Value | undefined> {
    return this.#parse(await this.#db.get(this.#prefix + key, options));
  }

  set(key: string, value: Value, options?: SetOptions & CallOptions): Promise<Written> {
    return this.#db.set(this.#prefix + key, JSON.stringify(value), options);
  }

  del(key: string, options?: WriteOptions & CallOptions): Promise<boolean> {
    return this.#db.del(this.#prefix + key, options);
  }

  /** As `Client.update`. */
  async update(
    key: string,
    change: (value: Value | undefined) => Value | Promise<Value>,
    options?: Parameters<Client['update']>[2],
  ): Promise<Value> {
    return this.#parse(
      await this.#db.update(
        this.#prefix + key,
        async (text) => JSON.stringify(await change(this.#parse(text))),
        options,
      ),
    )!;
  }

  list(options: Omit<ListOptions, 'from' | 'before' | 'after'> = {}): AsyncGenerator<Entry<Value>, void> {
    return this.#parseAll(this.#db.list({ ...options, prefix: this.#prefix + (options.prefix ?? '') }));
  }

  watch(options: Omit<WatchOptions, 'prefix' | 'key'> = {}): AsyncGenerator<Change<Value>, void> {
    return this.#parseAll(this.#db.watch({ ...options, prefix: this.#prefix }));
  }

  async *#parseAll<Parsed>(all: AsyncIterable<Change>): AsyncGenerator<Parsed, void> {
    for await (const each of all) {
      yield {
        ...each,
        key: each.key.slice(this.#prefix.length),
        ...(each.value !== undefined && { value: this.#parse(each.value) }),
      } as Parsed;
    }
  }

  #parse(text: string | undefined): Value | undefined {
    return text === undefined ? text : (JSON.parse(text) as Value);
  }
}
