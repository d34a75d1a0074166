/**
 * The client that programs use. A call passes through these layers before it reaches `fetch`:
 *
 * 1. `Gatherer` combines the calls of one event loop turn into one request.
 * 2. `Session` tracks the latest log position, so that reads never go back in time.
 * 3. `Nodes` chooses a node, and retries on the others.
 */
import type {
  BatchOperation,
  BatchWritten,
  CallOptions,
  Change,
  Entry,
  IncrementOptions,
  KeysDocument,
  KeysOptions,
  KeysRange,
  ListOptions,
  ReadValue,
  SetOptions,
  WriteOptions,
  Written,
} from './call-types.ts';
import * as calls from './calls.ts';
import { OutcomeUnknown, PreconditionFailed } from './errors.ts';
import { Gatherer } from './gatherer.ts';
import { JsonView } from './json-view.ts';
import { type Lock, type LockOptions, takeLock } from './lock.ts';
import { Nodes, type NodesOptions } from './nodes.ts';
import { Session } from './session.ts';
import { Deadline, sleep } from './time.ts';
import { type WatchOptions, watch } from './watch.ts';

export type ConnectOptions = NodesOptions;

const PAGE_KEYS = 1_000;
const UPDATE_PAUSE_MS_MAX = 100;

/** Returns a client for the cluster of these nodes. It opens no connection yet, and needs no closing. */
export function connect(urls: string | readonly string[], options: ConnectOptions = {}): Client {
  return new Client(new Nodes([urls].flat(), options));
}

export class Client {
  protected readonly session: Session;
  readonly #reads = new Gatherer((keys: readonly string[]) => this.#read(keys, {}));
  readonly #writes = new Gatherer((operations: readonly BatchOperation[]) => this.#write(operations, {}));

  constructor(nodes: Nodes) {
    this.session = new Session(nodes);
  }

  /** The latest position that this client has written or read. Its reads never show an earlier state. */
  get position(): string | undefined {
    return this.session.position;
  }

  /** Returns a client whose reads show at least `position`, which may come from another process. */
  at(position: string | undefined): Client {
    const client = new Client(this.session.nodes);
    client.session.note(position);
    return client;
  }

  get(key: string, options?: CallOptions): Promise<string | undefined> {
    return this.entry(key, options).then(valueIn);
  }

  /** Returns the key's value, the position of its last write, and its expiry time. */
  entry(key: string, options?: CallOptions): Promise<ReadValue | undefined> {
    return mayShare(options) ? this.#reads.add(key, 0) : this.#read([key], options!).then(first);
  }

  /** @throws PreconditionFailed if the key does not match `ifPosition`. */
  set(key: string, value: string, options?: SetOptions & CallOptions): Promise<Written> {
    const operation =
      options === undefined
        ? { set: key, value }
        : { set: key, value, ttl: options.ttl, expires: options.expires };
    return this.#change(operation, `${key}${value}`.length, options) as Promise<Written>;
  }

  /** @returns whether the key existed. */
  async del(key: string, options?: WriteOptions & CallOptions): Promise<boolean> {
    return (await this.#change({ del: key }, key.length, options)) !== undefined;
  }

  /**
   * Sets a key's time to live. A `ttl` of `never` removes its expiry.
   * @returns whether the key existed.
   */
  async touch(key: string, ttl: string, options: WriteOptions & CallOptions = {}): Promise<boolean> {
    return (await this.session.run(calls.touch(key, ttl, options), options)) !== undefined;
  }

  /**
   * Adds to the integer that a key holds.
   * @returns the new number.
   * @throws LimitReached if the number would exceed `max`.
   */
  async incr(key: string, options: IncrementOptions & CallOptions = {}): Promise<bigint> {
    return (await this.session.run(calls.incr(key, options), options)).value;
  }

  /**
   * Applies all operations atomically.
   * @throws PreconditionFailed if the condition of any operation fails.
   */
  batch(
    operations: readonly BatchOperation[],
    options: Pick<WriteOptions, 'ack'> & CallOptions = {},
  ): Promise<BatchWritten> {
    return this.session.run(calls.batch(operations, options), options);
  }

  /**
   * Replaces the value with the result of `change`, and retries if another client wrote the key in between.
   * The key keeps its expiry unless `ttl` is given.
   * @returns the new value.
   */
  async update(
    key: string,
    change: (value: string | undefined) => string | Promise<string>,
    options: Pick<SetOptions, 'ttl' | 'ack'> & CallOptions = {},
  ): Promise<string> {
    const endMs = performance.now() + this.session.nodes.timeoutMsOf(options);
    const inTime = (): CallOptions => ({
      ...options,
      timeout: `${Math.max(1, Math.ceil(endMs - performance.now()))}ms`,
    });
    for (let pauseMs = 2; ; pauseMs = Math.min(2 * pauseMs, UPDATE_PAUSE_MS_MAX)) {
      const found = await this.entry(key, inTime());
      const value = await change(found?.value);
      try {
        await this.set(key, value, {
          ...inTime(),
          ttl: options.ttl ?? 'keep',
          ifPosition: found?.position ?? null,
        });
        return value;
      } catch (error) {
        if (!(error instanceof PreconditionFailed) || performance.now() + pauseMs > endMs) throw error;
      }
      await sleep(Math.random() * pauseMs, options.signal);
    }
  }

  /** Yields keys with their values, in the byte order of the keys. */
  list(options: ListOptions = {}): AsyncGenerator<Entry, void> {
    return this.#pages(options, true) as AsyncGenerator<Entry, void>;
  }

  async *keys(options: ListOptions = {}): AsyncGenerator<string, void> {
    for await (const { key } of this.#pages(options, false)) yield key;
  }

  /** Returns one page of `GET /keys`. */
  page(options: Omit<KeysOptions, 'min'> & CallOptions = {}): Promise<KeysDocument> {
    return this.session.run(calls.keys(options), options);
  }

  count(options: KeysRange & CallOptions = {}): Promise<number> {
    return this.session.run(calls.count(options), options);
  }

  /**
   * Deletes all keys in a range, in many batches. `timeout` limits the wait for each of the node's progress
   * reports, not the whole deletion.
   * @returns the number of deleted keys.
   * @throws OutcomeUnknown if the deletion is interrupted.
   */
  async clear(options: KeysRange & { readonly all?: boolean } & CallOptions): Promise<number> {
    const { prefix, from, before, all } = options;
    const request = {
      method: 'DELETE',
      target: `/keys${calls.queryOf({ prefix, from, before, all: all === true ? 'yes' : undefined })}`,
      isWrite: true,
    } as const;
    const lines = await this.session.lines<{ type: string; deleted: number; position: string }>(
      request,
      options,
      this.session.nodes.timeoutMsOf(options),
    );
    let cause: unknown;
    try {
      for await (const line of lines) {
        this.session.note(line.position);
        if (line.type === 'done') return line.deleted;
        cause = line;
      }
    } catch (error) {
      cause = error;
    }
    throw new OutcomeUnknown('outcome-unknown', 'the deletion broke off: run it again', {
      status: 504,
      cause,
    });
  }

  /**
   * Yields each change once, in log order, and switches to another node if the current one fails.
   * @throws PositionLost, PositionCompacted.
   */
  watch(options: WatchOptions = {}): AsyncGenerator<Change, void> {
    return watch(this.session, options);
  }

  /**
   * Waits to acquire the key `lock/NAME`, and renews the lock until it is released.
   * @throws ShiplogError `timeout`.
   */
  async lock(name: string, options: LockOptions = {}): Promise<Lock> {
    const deadline = new Deadline(this.session.nodes.timeoutMsOf(options), options.signal);
    return takeLock(this, `lock/${name}`, options, deadline.signal).finally(() => deadline.cancel());
  }

  json<Value>(prefix: string): JsonView<Value> {
    return new JsonView(this, prefix);
  }

  async *#pages(options: ListOptions, values: boolean): AsyncGenerator<KeysDocument['keys'][number], void> {
    for (let { after, limit = Infinity } = options; limit > 0;) {
      const { keys, next } = await this.page({
        ...options,
        after,
        values,
        limit: Math.min(limit, PAGE_KEYS),
      });
      yield* keys;
      if (next === undefined) return;
      after = next;
      limit -= keys.length;
    }
  }

  async #read(keys: readonly string[], options: CallOptions): Promise<readonly (ReadValue | undefined)[]> {
    return keys.length === 1 && fitsUrl(keys[0]!)
      ? [await this.session.run(calls.get(keys[0]!), options)]
      : this.session.run(calls.getMany(keys), options);
  }

  #change(
    operation: BatchOperation,
    length: number,
    options: (WriteOptions & CallOptions) | undefined,
  ): Promise<Written | undefined> {
    return mayShare(options)
      ? this.#writes.add(operation, length)
      : this.#write([{ ...operation, ...calls.batchCondition(options!) }], options!).then(first);
  }

  /** @returns one result for each operation: undefined for a delete of a missing key. */
  async #write(
    operations: readonly BatchOperation[],
    options: WriteOptions & CallOptions,
  ): Promise<readonly (Written | undefined)[]> {
    const only = operations[0]!;
    if (
      operations.length === 1 &&
      'set' in only &&
      fitsUrl(only.set) &&
      isText(only.value) &&
      only.expires === undefined
    ) {
      return [
        await this.session.run(calls.set(only.set, only.value, { ...options, ttl: only.ttl }), options),
      ];
    }
    const { results, ack } = await this.batch(operations, options);
    return results.map((result) =>
      result.outcome === 'absent' ? undefined : { position: result.position, ack },
    );
  }
}

/**
 * Returns whether a call may be combined with other calls into one request. A call with its own signal,
 * timeout, ack level or condition may not, because that option would affect the other calls too.
 */
function mayShare(options: (WriteOptions & CallOptions) | undefined): boolean {
  return (
    options === undefined ||
    (options.signal ?? options.timeout ?? options.ack ?? options.ifPosition) === undefined
  );
}

/** Returns whether a key can be sent in a URL path. `fetch` would resolve `.` and `..` as path segments. */
function fitsUrl(key: string): boolean {
  return isText(key) && key !== '.' && key !== '..';
}

/**
 * Returns whether `fetch` can send `text` unchanged in a URL or a text body.
 *
 * `fetch` silently alters non-strings, and strings with lone surrogates. The client sends such invalid input
 * as JSON instead, so that the node sees it unchanged and reports the error.
 */
function isText(text: unknown): boolean {
  return typeof text === 'string' && text.isWellFormed();
}

function valueIn(found: ReadValue | undefined): string | undefined {
  return found?.value;
}

function first<Result>(results: readonly Result[]): Result {
  return results[0]!;
}
