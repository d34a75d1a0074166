/** Sends the calls for single keys, and lets calls share a request wherever that changes no result. */
import { CodedError } from '../../base/coded-error.ts';
import type {
  BatchOperation,
  CallOptions,
  IncrementOptions,
  ReadValue,
  SetOptions,
  WriteOptions,
  Written,
} from '../call-types.ts';
import { type GatherTarget, Gatherer } from '../queues/gatherer.ts';
import type { Session } from '../session.ts';
import type { Deadline } from '../time/deadline.ts';
import {
  checkKey,
  checkOptionNames,
  checkValue,
  checkWriteOptions,
  expectedPositionOf,
  keyOrNumber,
} from './arguments.ts';
import * as calls from './calls.ts';

type Increment = Extract<BatchOperation, { readonly incr: string }>;

/** Every method checks its arguments first, and throws synchronously if they are invalid. */
export class KeyCalls {
  readonly #session: Session;
  readonly #reads: Gatherer<string, ReadValue | undefined>;
  readonly #writes: Gatherer<BatchOperation, Written | undefined>;
  /** Increments have their own requests, so that a counter at its limit does not delay other writes. */
  readonly #increments: Gatherer<Increment, bigint>;
  /** The touches that were sent in this turn of the event loop, by their arguments. */
  readonly #touches = new Map<string, Promise<Written | undefined>>();

  constructor(session: Session) {
    this.#session = session;
    this.#reads = this.#gatherer('read', (keys, _ack, deadline) => this.#read(keys, deadline));
    this.#writes = this.#gatherer('write', (writes, ack, deadline) => this.#write(writes, { ack }, deadline));
    this.#increments = this.#gatherer('write', (increments, ack, deadline) =>
      this.#increment(increments, { ack }, deadline),
    );
  }

  get(key: string, options: CallOptions | undefined): Promise<ReadValue | undefined> {
    checkKey(key);
    return this.#reads.add(key, key.length, options);
  }

  set(key: string, value: string, options: (SetOptions & CallOptions) | undefined): Promise<Written> {
    checkKey(key);
    checkValue(value);
    checkWriteOptions(options);
    const operation =
      options === undefined
        ? { set: key, value }
        : { set: key, value, ttl: options.ttl, expires: options.expires };
    return this.#change(operation, key.length + value.length, options) as Promise<Written>;
  }

  /** Resolves to undefined if the key did not exist. */
  del(key: string, options: (WriteOptions & CallOptions) | undefined): Promise<Written | undefined> {
    checkKey(key);
    checkOptionNames(options);
    return this.#change({ del: key }, key.length, options);
  }

  incr(givenKey: string, options: IncrementOptions & CallOptions): Promise<bigint> {
    const key = keyOrNumber(givenKey);
    checkWriteOptions(options);
    const { by, max, ttl, window } = options;
    const increment = { incr: key, by: textOf(by), max: textOf(max), ttl, window };
    if (isUnconditional(options)) return this.#increments.add(increment, key.length, options);
    return this.#session
      .within(options, (deadline) => this.#increment([increment], options, deadline))
      .then(([count]) => count!);
  }

  /** Resolves to undefined if the key did not exist. */
  touch(givenKey: string, ttl: string, options: WriteOptions & CallOptions): Promise<Written | undefined> {
    const key = keyOrNumber(givenKey);
    checkOptionNames(options);
    if (!fitsUrl(key)) {
      throw new CodedError('bad-key', `touch can't reach the key ${key}: use set with a ttl`);
    }
    const send = (): Promise<Written | undefined> =>
      this.#session.run(calls.touch(key, ttl, options), options);
    if (!isUnconditional(options) || options.signal != null) return send();
    // A node accepts no touch in a batch, so only identical touches of one turn can share a request.
    const name = `${ttl} ${options.ack} ${options.timeout} ${key}`;
    if (this.#touches.size === 0) void Promise.resolve().then(() => this.#touches.clear());
    const touching = this.#touches.get(name) ?? send();
    this.#touches.set(name, touching);
    return touching;
  }

  #gatherer<Item, Result>(
    lane: calls.RequestLane,
    send: GatherTarget<Item, Result>['send'],
  ): Gatherer<Item, Result> {
    const { nodes } = this.#session;
    return new Gatherer({
      send,
      timeoutMsOf: (options) => nodes.timeoutMsOf(options),
      isBusy: () => nodes.isBusy(lane),
    });
  }

  #change(
    operation: BatchOperation,
    length: number,
    options: (WriteOptions & CallOptions) | undefined,
  ): Promise<Written | undefined> {
    if (isUnconditional(options)) return this.#writes.add(operation, length, options);
    return this.#session
      .within(options!, (deadline) => this.#write([operation], options!, deadline))
      .then(([written]) => written);
  }

  async #read(keys: readonly string[], deadline: Deadline): Promise<readonly (ReadValue | undefined)[]> {
    return keys.length === 1 && fitsUrl(keys[0]!)
      ? [await this.#session.send(calls.get(keys[0]!), deadline)]
      : this.#session.send(calls.getMany(keys), deadline);
  }

  /** @returns one result for each operation: undefined for a delete of a missing key. */
  async #write(
    operations: readonly BatchOperation[],
    options: WriteOptions,
    deadline: Deadline,
  ): Promise<readonly (Written | undefined)[]> {
    const only = operations[0]!;
    if (operations.length === 1 && 'set' in only && fitsUrl(only.set) && only.expires === undefined) {
      const call = calls.set(only.set, only.value, { ...options, ttl: only.ttl });
      return [await this.#session.send(call, deadline)];
    }
    const { results, ack } = await this.#session.send(batchOf(operations, options), deadline);
    return results.map((result) =>
      result.outcome === 'absent' ? undefined : { position: result.position, ack },
    );
  }

  async #increment(
    increments: readonly Increment[],
    options: WriteOptions,
    deadline: Deadline,
  ): Promise<readonly bigint[]> {
    const only = increments[0]!;
    if (increments.length === 1 && fitsUrl(only.incr)) {
      const { value } = await this.#session.send(calls.incr(only.incr, { ...options, ...only }), deadline);
      return [value];
    }
    const { results } = await this.#session.send(batchOf(increments, options), deadline);
    return results.map((result) => calls.countIn('value' in result ? result.value : ''));
  }
}

/** A write with a condition shares no request, because a failed condition refuses the whole batch. */
function isUnconditional(options: WriteOptions | undefined): boolean {
  return options === undefined || expectedPositionOf(options) === undefined;
}

/** Returns the batch of the operations. If `options` holds a condition, there is only one operation. */
function batchOf(
  operations: readonly BatchOperation[],
  options: WriteOptions,
): ReturnType<typeof calls.batch> {
  if (isUnconditional(options)) return calls.batch(operations, options);
  return calls.batch([{ ...operations[0]!, ...calls.batchCondition(options) }], options);
}

/** Returns whether a key can be sent in a URL path. `fetch` would resolve `.` and `..` as path segments. */
function fitsUrl(key: string): boolean {
  return key !== '.' && key !== '..';
}

function textOf(count: bigint | number | undefined): string | undefined {
  return count === undefined ? undefined : String(count);
}
