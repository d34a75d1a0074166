import type {
  CallOptions,
  Change,
  Entry,
  ListOptions,
  ReadCallOptions,
  SetOptions,
  WriteOptions,
  Written,
} from './call-types.ts';
import { type Signatures, guard } from './calls/arguments.ts';
import { JSON_VIEW } from './calls/signatures.ts';
import type { WatchOptions } from './watch.ts';

type UpdateOptions = Pick<SetOptions, 'ttl' | 'ack'> & CallOptions;

/** The methods of `Client` that a view needs. */
interface TextClient {
  get(key: string, options?: ReadCallOptions): Promise<string | undefined>;
  set(key: string, value: string, options?: SetOptions & CallOptions): Promise<Written>;
  del(key: string, options?: WriteOptions & CallOptions): Promise<boolean>;
  update(
    key: string,
    change: (value: string | undefined) => Promise<string>,
    options?: UpdateOptions,
  ): Promise<string>;
  list(options: ListOptions): AsyncIterable<Entry>;
  watch(options: WatchOptions): AsyncIterable<Change>;
}

/**
 * A view of the keys under one prefix, with values stored as JSON. Callers name keys without the prefix. The
 * view does not check that a stored value has the type `Value`.
 */
export class JsonView<Value> {
  readonly #db: TextClient;
  readonly #prefix: string;

  static {
    guard(this.prototype, JSON_VIEW satisfies Signatures<JsonView<unknown>>);
  }

  constructor(db: TextClient, prefix: string) {
    this.#db = db;
    this.#prefix = prefix;
  }

  async get(key: string, options?: ReadCallOptions): Promise<Value | undefined> {
    return this.#parse(await this.#db.get(this.#prefix + key, options));
  }

  set(key: string, value: Value, options?: SetOptions & CallOptions): Promise<Written> {
    return this.#db.set(this.#prefix + key, JSON.stringify(value), options);
  }

  del(key: string, options?: WriteOptions & CallOptions): Promise<boolean> {
    return this.#db.del(this.#prefix + key, options);
  }

  /** Works like `Client.update`, on the parsed value. */
  async update(
    key: string,
    change: (value: Value | undefined) => Value | Promise<Value>,
    options?: UpdateOptions,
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
