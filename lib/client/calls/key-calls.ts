/** Sends the calls for single keys, and lets calls share a request wherever that changes no result. */
import type {
  BatchOperation,
  BatchWritten,
  CallOptions,
  IncrementOptions,
  ReadCallOptions,
  ReadLevel,
  ReadValue,
  SetOptions,
  WriteOptions,
  Written,
} from '../call-types.ts';
import { type GatherTarget, Gatherer } from '../queues/gatherer.ts';
import type { Ticket } from '../queues/write-order.ts';
import type { Session } from '../session.ts';
import type { Deadline } from '../time/deadline.ts';
import { sendable } from './bytes.ts';
import * as calls from './calls.ts';

type Write = BatchOperation<string | Uint8Array>;
type Increment = Extract<BatchOperation, { readonly incr: string }>;
type Touch = Extract<BatchOperation, { readonly touch: string }>;

interface LastTouch {
  readonly terms: string;
  readonly ticket: Ticket | undefined;
  readonly touching: Promise<Written | undefined>;
}

/** A method throws synchronously if its options contradict each other, or if its signal has aborted. */
export class KeyCalls {
  readonly #session: Session;
  readonly #reads: Gatherer<string, ReadValue | undefined>;
  readonly #byteReads: Gatherer<string, ReadValue<Uint8Array> | undefined>;
  readonly #writes: Gatherer<Write, Written | undefined>;
  /** Increments have their own requests, so that a counter at its limit does not delay other writes. */
  readonly #increments: Gatherer<Increment, bigint>;
  readonly #touches: Gatherer<Touch, Written | undefined>;
  /** The last touch of each key in this turn of the event loop. */
  readonly #lastTouches = new Map<string, LastTouch>();

  constructor(session: Session) {
    this.#session = session;
    this.#reads = this.#gatherer('read', {
      send: (keys, { read }, deadline) => this.#read(keys, read, deadline),
    });
    this.#byteReads = this.#gatherer('read', {
      send: (keys, { read }, deadline) => this.#readBytes(keys, read, deadline),
    });
    this.#writes = this.#gatherer('write', {
      send: (writes, { ack }, deadline) => this.#write(writes, { ack }, deadline),
    });
    this.#increments = this.#gatherer('write', {
      send: (increments, { ack }, deadline) => this.#increment(increments, { ack }, deadline),
    });
    this.#touches = this.#gatherer('write', {
      send: (touches, { ack }, deadline) => this.#touch(touches, { ack }, deadline),
    });
  }

  get(key: string, options: ReadCallOptions | undefined): Promise<string | undefined> {
    return this.#reads.add(key, key, key.length, options, valueIn);
  }

  entry(key: string, options: ReadCallOptions | undefined): Promise<ReadValue | undefined> {
    return this.#reads.add(key, key, key.length, options);
  }

  entryBytes(key: string, options: ReadCallOptions | undefined): Promise<ReadValue<Uint8Array> | undefined> {
    return this.#byteReads.add(key, key, key.length, options);
  }

  set(
    key: string,
    given: string | Uint8Array,
    options: (SetOptions & CallOptions) | undefined,
  ): Promise<Written> {
    const value = sendable(given);
    const operation =
      options === undefined
        ? { set: key, value }
        : { set: key, value, ttl: calls.ttlOf(options), expires: options.expires };
    return this.#change(key, operation, key.length + value.length, options) as Promise<Written>;
  }

  /** Resolves to undefined if the key did not exist. */
  del(key: string, options: (WriteOptions & CallOptions) | undefined): Promise<Written | undefined> {
    return this.#change(key, { del: key }, key.length, options);
  }

  incr(givenKey: string | number, options: IncrementOptions & CallOptions): Promise<bigint> {
    const key = String(givenKey);
    const { by, max, ttl, window } = options;
    const increment = { incr: key, by: decimalOf(by), max: decimalOf(max), ttl, window };
    if (isUnconditional(options)) return this.#increments.add(key, increment, key.length, options);
    return this.#alone(key, options, (deadline) => this.#increment([increment], options, deadline)).then(
      ([count]) => count!,
    );
  }

  /** Resolves to undefined if the key did not exist. */
  touch(
    givenKey: string | number,
    ttl: string,
    options: WriteOptions & CallOptions,
  ): Promise<Written | undefined> {
    const key = String(givenKey);
    const touch = { touch: key, ttl };
    if (!isUnconditional(options)) {
      return this.#alone(key, options, (deadline) => this.#touch([touch], options, deadline)).then(
        ([written]) => written,
      );
    }
    if (options.signal != null) return this.#touches.add(key, touch, key.length, options);
    // Each touch is a write on every node, so identical touches with no write between them are sent only once.
    const { writeOrder } = this.#session.nodes;
    const terms = `${ttl} ${options.ack} ${options.timeout}`;
    const last = this.#lastTouches.get(key);
    if (last?.terms === terms && last.ticket === writeOrder?.latestOf(key)) return last.touching;
    if (this.#lastTouches.size === 0) void Promise.resolve().then(() => this.#lastTouches.clear());
    const touching = this.#touches.add(key, touch, key.length, options);
    this.#lastTouches.set(key, { terms, ticket: writeOrder?.latestOf(key), touching });
    return touching;
  }

  #gatherer<Item, Result>(
    lane: calls.RequestLane,
    sender: Pick<GatherTarget<Item, Result>, 'send'>,
  ): Gatherer<Item, Result> {
    const { nodes } = this.#session;
    return new Gatherer({
      ...sender,
      order: lane === 'write' ? nodes.writeOrder : undefined,
      timeoutMsOf: (options) => nodes.timeoutMsOf(options),
      isBusy: () => nodes.isBusy(lane),
      onAborted: (item, request) => {
        if (lane === 'write') nodes.inDoubt.noteRunning(calls.keysWrittenBy([item]), request);
      },
    });
  }

  #change(
    key: string,
    operation: Write,
    length: number,
    options: (WriteOptions & CallOptions) | undefined,
  ): Promise<Written | undefined> {
    if (isUnconditional(options)) return this.#writes.add(key, operation, length, options);
    return this.#alone(key, options!, (deadline) => this.#write([operation], options!, deadline)).then(
      ([written]) => written,
    );
  }

  /** Sends a write that shares no request. */
  #alone<Result>(
    key: string,
    options: CallOptions,
    send: (deadline: Deadline) => Promise<Result>,
  ): Promise<Result> {
    const session = this.#session;
    return session.within(options, (deadline) =>
      session.inOrder({ written: [key] }, deadline, () => send(deadline)),
    );
  }

  async #read(
    keys: readonly string[],
    level: ReadLevel | undefined,
    deadline: Deadline,
  ): Promise<readonly (ReadValue | undefined)[]> {
    return keys.length === 1 && fitsUrl(keys[0]!)
      ? [await this.#session.send(calls.atLevel(calls.get(keys[0]!), level), deadline)]
      : this.#session.send(calls.atLevel(calls.getMany(keys), level), deadline);
  }

  async #readBytes(
    keys: readonly string[],
    level: ReadLevel | undefined,
    deadline: Deadline,
  ): Promise<readonly (ReadValue<Uint8Array> | undefined)[]> {
    return keys.length === 1 && fitsUrl(keys[0]!)
      ? [await this.#session.send(calls.atLevel(calls.getBytes(keys[0]!), level), deadline)]
      : this.#session.send(calls.atLevel(calls.getManyBytes(keys), level), deadline);
  }

  /** @returns one result for each operation: undefined for a delete of a missing key. */
  async #write(
    operations: readonly Write[],
    options: WriteOptions,
    deadline: Deadline,
  ): Promise<readonly (Written | undefined)[]> {
    const only = operations[0]!;
    if (operations.length === 1 && 'set' in only && fitsUrl(only.set) && only.expires === undefined) {
      const call = calls.set(only.set, only.value, { ...options, ttl: only.ttl });
      return [await this.#session.send(call, deadline)];
    }
    return writesIn(await this.#session.send(batchOf(operations, options), deadline));
  }

  /** @returns one result for each touch: undefined for a missing key. */
  async #touch(
    touches: readonly Touch[],
    options: WriteOptions,
    deadline: Deadline,
  ): Promise<readonly (Written | undefined)[]> {
    const only = touches[0]!;
    if (touches.length === 1 && fitsUrl(only.touch)) {
      return [await this.#session.send(calls.touch(only.touch, only.ttl, options), deadline)];
    }
    return writesIn(await this.#session.send(batchOf(touches, options), deadline));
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
  return options === undefined || calls.expectedPositionOf(options) === undefined;
}

/** Returns the batch of the operations. If `options` holds a condition, there is only one operation. */
function batchOf(operations: readonly Write[], options: WriteOptions): ReturnType<typeof calls.batch> {
  if (isUnconditional(options)) return calls.batch(operations, options);
  return calls.batch([{ ...operations[0]!, ...calls.batchCondition(options) }], options);
}

/** Returns one result for each operation of a batch: undefined if the operation found no key. */
function writesIn({ results, ack }: BatchWritten): readonly (Written | undefined)[] {
  return results.map((result) =>
    result.outcome === 'absent' ? undefined : { position: result.position, ack },
  );
}

/** Returns whether a key can be sent in a URL path. `fetch` would resolve `.` and `..` as path segments. */
function fitsUrl(key: string): boolean {
  return key !== '.' && key !== '..';
}

function valueIn(found: ReadValue | undefined): string | undefined {
  return found?.value;
}

function decimalOf(count: bigint | number | undefined): string | undefined {
  return count === undefined ? undefined : String(count);
}
