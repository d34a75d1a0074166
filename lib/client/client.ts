/**
 * What programs call.
 *
 *   Client ─▶ gatherer: the calls of one turn ─▶ session: positions ─▶ nodes: attempts ─▶ fetch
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

/** `limit` counts over all pages; `timeout` is for each of them. */
export interface ListOptions extends Omit<KeysOptions, 'delimiter' | 'values' | 'min'>, CallOptions {}

const PAGE_KEYS = 1_000;
const UPDATE_PAUSE_MS_MAX = 100;

/** A client of the cluster that these nodes belong to. It opens nothing yet, and needs no closing. */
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

  /** The latest position that this client has written or read. Its reads show at least that. */
  get position(): string | undefined {
    return this.session.position;
  }

  /** A client of the same nodes whose reads show at least `position`, which may come from another process. */
  at(position: string | undefined): Client {
    const client = new Client(this.session.nodes);
    client.session.note(position);
    return client;
  }

  get(key: string, options?: CallOptions): Promise<string | undefined> {
    return this.entry(key, options).then(valueIn);
  }

  /** The value with the position of its last write, and its deadline. */
  entry(key: string, options?: CallOptions): Promise<ReadValue | undefined> {
    return mayShare(options) ? this.#reads.add(key, 0) : this.#read([key], options!).then(first);
  }

  /** @throws PreconditionFailed where `ifPosition` does not hold. */
  set(key: string, value: string, options?: SetOptions & CallOptions): Promise<Written> {
    const operation =
      options === undefined
        ? { set: key, value }
        : { set: key, value, ttl: options.ttl, expires: options.expires };
    return this.#change(operation, `${key}${value}`.length, options) as Promise<Written>;
  }

  /** @returns whether the key was there. */
  async del(key: string, options?: WriteOptions & CallOptions): Promise<boolean> {
    return (await this.#change({ del: key }, key.length, options)) !== undefined;
  }

  /**
   * Gives a key another lifetime, or `never`.
   * @returns whether the key was there.
   */
  async touch(key: string, ttl: string, options: WriteOptions & CallOptions = {}): Promise<boolean> {
    return (await this.session.run(calls.touch(key, ttl, options), options)) !== undefined;
  }

  /**
   * @returns the new number.
   * @throws LimitReached where it would be above `max`.
   */
  async incr(key: string, options: IncrementOptions & CallOptions = {}): Promise<bigint> {
    return (await this.session.run(calls.incr(key, options), options)).value;
  }

  /**
   * All operations happen, or none.
   * @throws PreconditionFailed.
   */
  batch(
    operations: readonly BatchOperation[],
    options: Pick<WriteOptions, 'ack'> & CallOptions = {},
  ): Promise<BatchWritten> {
    return this.session.run(calls.batch(operations, options), options);
  }

  /**
   * Writes what `change` makes of the value, and calls it again if another client was faster. The key keeps
   * its deadline.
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

  /** Keys with their values, in the order of their bytes. */
  list(options: ListOptions = {}): AsyncGenerator<Entry, void> {
    return this.#pages(options, true) as AsyncGenerator<Entry, void>;
  }

  async *keys(options: ListOptions = {}): AsyncGenerator<string, void> {
    for await (const { key } of this.#pages(options, false)) yield key;
  }

  /** One page of `GET /keys`. */
  page(options: Omit<KeysOptions, 'min'> & CallOptions = {}): Promise<KeysDocument> {
    return this.session.run(calls.keys(options), options);
  }

  count(options: KeysRange & CallOptions = {}): Promise<number> {
    return this.session.run(calls.count(options), options);
  }

  /**
   * Deletes all keys in a range, in many batches. `timeout` is for each sign of progress.
   * @returns how many.
   * @throws OutcomeUnknown where it breaks off.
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
   * Changes in the order of the log, each once, from whichever node answers.
   * @throws PositionLost, PositionCompacted.
   */
  watch(options: WatchOptions = {}): AsyncGenerator<Change, void> {
    return watch(this.session, options);
  }

  /**
   * Waits for the key `lock/NAME`, and renews it until it is released.
   * @throws ShiplogError `timeout`.
   */
  async lock(name: string, options: LockOptions = {}): Promise<Lock> {
    const patience = new Deadline(this.session.nodes.timeoutMsOf(options), options.signal);
    return takeLock(this, `lock/${name}`, options, patience.signal).finally(() => patience.cancel());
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

  /** @returns undefined for deletes of what was not there. */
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

/** Whether a call asks for nothing that would hold for all others in its request. */
function mayShare(options: (WriteOptions & CallOptions) | undefined): boolean {
  return (
    options === undefined ||
    (options.signal ?? options.timeout ?? options.ack ?? options.ifPosition) === undefined
  );
}

/** `fetch` takes `.` and `..` for steps in the path. */
function fitsUrl(key: string): boolean {
  return isText(key) && key !== '.' && key !== '..';
}

/** `fetch` would change anything else in silence. As JSON it reaches the node, which says what is wrong. */
function isText(text: unknown): boolean {
  return typeof text === 'string' && text.isWellFormed();
}

function valueIn(found: ReadValue | undefined): string | undefined {
  return found?.value;
}

function first<Result>(results: readonly Result[]): Result {
  return results[0]!;
}
