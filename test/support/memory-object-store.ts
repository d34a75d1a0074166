/** An archive's store in memory. A test can slow it down, make it fail, and change its objects directly. */
import { coldObject } from '../../lib/archive/format/object-errors.ts';
import { OBJECT_BYTES_MAX, type ObjectStore } from '../../lib/archive/object-store.ts';
import { assert } from '../../lib/base/errors.ts';
import { type Clock, sleep } from '../../lib/env/time/clock.ts';

/**
 * How the store treats a request:
 *
 *   refusing       the request fails, and changes nothing
 *   silent         the request hangs until its caller gives up or its timeout ends, and changes nothing
 *   answer-lost    the request takes effect, but its caller gets an error
 *   applied-late   the caller gets an error, and a put or delete waits for `applyLateRequests`
 */
export type ObjectStoreFault = 'refusing' | 'silent' | 'answer-lost' | 'applied-late';

export interface ObjectRequest {
  /** The name that the caller has given to `connect`. */
  readonly caller: string;
  readonly method: 'put' | 'get' | 'list' | 'delete';
  /** The object's name, or the prefix of a listing. */
  readonly name: string;
}

/** Like a real store, this one gives up on a request that gets no answer. */
const SILENCE_MS = 30_000;

/** Direct calls take no time and need no clock. `connect` returns a store whose requests take time. */
export class MemoryObjectStore implements ObjectStore {
  readonly url = 'memory://archive';
  readonly objects = new Map<string, Buffer>();
  /** The bodies in `objects` that are in cold storage: they are listed, but can't be read. */
  readonly cold = new Set<Buffer>();
  /** Every request so far, oldest first. */
  readonly requests: ObjectRequest[] = [];
  /** The fault that every request meets, unless a test replaces `faultOf`. */
  fault: ObjectStoreFault | undefined;
  /** Chooses the fault of one request, when that request arrives. */
  faultOf: (request: ObjectRequest) => ObjectStoreFault | undefined = () => this.fault;
  /** Chooses how long a request of a connection takes to arrive. */
  latencyMsOf: (request: ObjectRequest) => number = () => 2;
  /** Is called after each put or delete that has taken effect. */
  onChange: (request: ObjectRequest) => void = () => {};
  readonly #lateRequests: (() => void)[] = [];
  readonly #direct = this.#storeFor('test', async () => {});

  readonly put = this.#direct.put;
  readonly get = this.#direct.get;
  readonly list = this.#direct.list;
  readonly delete = this.#direct.delete;

  /** Returns the connection of one node. No call settles after `clock` has ended. */
  connect(caller: string, clock: Clock): ObjectStore {
    return this.#storeFor(caller, (delayMs, signal) => sleep(clock, delayMs, signal));
  }

  /** Returns the sorted names that begin with `prefix`. This counts as no request. */
  names(prefix = ''): string[] {
    return [...this.objects.keys()].filter((name) => name.startsWith(prefix)).toSorted();
  }

  get sizeBytes(): number {
    return [...this.objects.values()].reduce((sum, body) => sum + body.length, 0);
  }

  /** Counts the requests so far, or only those with one method. */
  requestCount(method?: ObjectRequest['method']): number {
    return this.requests.filter((request) => method === undefined || request.method === method).length;
  }

  /** Carries out the oldest `count` requests that the fault `applied-late` has held back. */
  applyLateRequests(count = Infinity): void {
    for (const apply of this.#lateRequests.splice(0, count)) apply();
  }

  #storeFor(caller: string, wait: (delayMs: number, signal: AbortSignal) => Promise<void>): ObjectStore {
    const send = async <Result>(
      method: ObjectRequest['method'],
      name: string,
      signal: AbortSignal,
      execute: () => Result,
    ): Promise<Result> => {
      signal.throwIfAborted();
      const request = { caller, method, name };
      this.requests.push(request);
      await wait(this.latencyMsOf(request), signal);
      const apply = (): Result => {
        const result = execute();
        if (method === 'put' || method === 'delete') this.onChange(request);
        return result;
      };
      const fault = this.faultOf(request);
      if (fault === undefined) return apply();
      if (fault === 'silent') await wait(SILENCE_MS, signal);
      if (fault === 'answer-lost') apply();
      if (fault === 'applied-late') this.#lateRequests.push(apply);
      throw new Error(`can not ${method} ${this.url}/${name}: the store has the fault "${fault}"`);
    };

    return {
      url: this.url,
      put: async (name, body, signal) => {
        assert(body.length <= OBJECT_BYTES_MAX, `${name} has ${body.length} bytes, too many for an object`);
        const copy = Buffer.from(body);
        await send('put', name, signal, () => this.objects.set(name, copy));
      },
      get: (name, signal) =>
        send('get', name, signal, () => {
          const body = this.objects.get(name);
          if (body !== undefined && this.cold.has(body)) throw coldObject(name);
          return body === undefined ? null : Buffer.from(body);
        }),
      list: (prefix, signal) =>
        send('list', prefix, signal, () =>
          this.names(prefix).map((name) => ({ name, sizeBytes: this.objects.get(name)!.length })),
        ),
      delete: async (name, signal) => {
        await send('delete', name, signal, () => this.objects.delete(name));
      },
    };
  }
}
