/**
 * Combines the calls that a program makes in one turn of the event loop into one request.
 *
 * A write whose key has an unfinished earlier write joins a held group instead, with the other writes that wait for the
 * same request. So it delays no other key, and all writes that pile up on a busy key take one more request.
 */
import { isShiplogError } from '../../base/coded-error.ts';
import type { AckLevel } from '../../protocol/ack-level.ts';
import type { CallOptions, ReadCallOptions } from '../call-types.ts';
import { httpStatusOf } from '../errors.ts';
import { Deadline, waitForWrite } from '../time/deadline.ts';
import { RUNTIME_TIMERS } from '../time/timers.ts';
import type { Ticket, WriteOrder } from './write-order.ts';

export interface GatherOptions extends ReadCallOptions {
  readonly ack?: AckLevel | undefined;
}

/** The levels that all calls of a request have asked for. */
export type Levels = Pick<GatherOptions, 'ack' | 'read'>;

export interface GatherTarget<Item, Result> {
  /** This is undefined if the calls may run in any order. */
  readonly order: WriteOrder | undefined;
  /** Sends the items in one request, and returns one result for each item. */
  send(items: readonly Item[], levels: Levels, deadline: Deadline): Promise<readonly Result[]>;
  timeoutMsOf(options: CallOptions): number;
  /** Returns whether a new request would have to wait for earlier requests to finish. */
  isBusy(): boolean;
  /** Is called when a call is aborted after `send` has got its item. The request may go on for other calls. */
  onAborted(item: Item, request: Promise<unknown>): void;
}

interface GatheredCall<Item, Result> {
  readonly key: string;
  readonly item: Item;
  readonly signal: AbortSignal | undefined;
  readonly convert: (result: Result) => unknown;
  /** Takes the value that `convert` returns. */
  readonly resolve: (converted: never) => void;
  readonly reject: (error: unknown) => void;
  /** The latest request that carries this call. Only a call with a signal has it. */
  request?: Promise<unknown>;
}

/** The calls that will share one request. */
interface Group<Item, Result> {
  /** The result of `groupNameOf`. */
  readonly name: string;
  /** Tells the groups of one name apart, by the ticket for which they wait. */
  readonly id: string;
  readonly ticket: Ticket | undefined;
  readonly signals: CallSignals<Item, Result> | undefined;
  readonly timeoutMs: number;
  readonly levels: Levels;
  readonly calls: GatheredCall<Item, Result>[];
  /** The number of characters in the keys and values of the calls. */
  length: number;
  /** A held group has its deadline from the start. Any other gets it when it leaves. */
  deadline?: Deadline;
  isClosed?: true;
}

/** A larger burst is split, so that the node can work on one request while the program prepares the next. */
const CALLS_MAX = 1_000;
/**
 * The characters of keys and values in one request. Even at three bytes each, they fit into a node's batch.
 */
const LENGTH_MAX = 1 << 20;
/** While new requests have to wait anyway, the gatherer collects calls for this long, not for one turn. */
const BUSY_GATHER_MS = 10;
/** A held group's calls share its deadline, so it takes no further call once less than this share is left. */
const LEFT_SHARE_MIN = 0.9;

export class Gatherer<Item, Result> {
  readonly #target: GatherTarget<Item, Result>;
  /** The groups that still accept calls, by their ids and by their tickets. */
  readonly #groups = new Map<string | Ticket, Group<Item, Result>>();

  constructor(target: GatherTarget<Item, Result>) {
    this.#target = target;
  }

  /**
   * Adds a call to the next request.
   * @param length the number of characters in the call's key and value.
   * @param convert is applied to the result. That is cheaper than `then`, which needs a second promise.
   * @throws synchronously if the options are invalid or the signal has already aborted.
   */
  add<Converted = Result>(
    key: string,
    item: Item,
    length: number,
    options: GatherOptions | undefined,
    convert = unchanged as (result: Result) => Converted,
  ): Promise<Converted> {
    const signal = options?.signal ?? undefined;
    signal?.throwIfAborted();
    const group = this.#groupFor(key, length, options);
    group.length += length;
    this.#target.order?.add(key, group.ticket!);
    return new Promise((resolve, reject) => {
      const call = { key, item, signal, convert, resolve, reject };
      group.calls.push(call);
      group.signals?.follow(call);
    });
  }

  #groupFor(key: string, length: number, options: GatherOptions | undefined): Group<Item, Result> {
    const name = groupNameOf(options);
    const earlier = this.#target.order?.latestOf(key);
    // A node runs the operations of one request in their order.
    const own = earlier && this.#groups.get(earlier);
    if (own?.name === name && hasRoom(own, length)) return own;
    const id = earlier === undefined ? name : `${name} after ${earlier.number}`;
    const group = this.#groups.get(id);
    if (group !== undefined && hasRoom(group, length)) return group;
    if (group !== undefined && earlier === undefined) this.#flush(group);
    return this.#open({ name, id }, earlier, options ?? {});
  }

  #open(
    names: Pick<Group<Item, Result>, 'name' | 'id'>,
    earlier: Ticket | undefined,
    options: GatherOptions,
  ): Group<Item, Result> {
    const target = this.#target;
    const group: Group<Item, Result> = {
      name: names.name,
      id: names.id,
      timeoutMs: target.timeoutMsOf(options),
      levels: { ack: options.ack, read: options.read },
      ticket: target.order?.begin(earlier === undefined ? [] : [earlier]),
      signals: options.signal == null ? undefined : new CallSignals(target),
      calls: [],
      length: 0,
    };
    this.#groups.set(group.id, group);
    if (group.ticket !== undefined) this.#groups.set(group.ticket, group);
    const flush = (): void => this.#flush(group);
    if (earlier !== undefined) {
      group.deadline = new Deadline(group.timeoutMs, group.signals?.allAborted);
      waitForWrite(earlier.ended, group.deadline).then(flush, (error: unknown) => {
        this.#close(group);
        group.calls.forEach(({ reject }) => reject(error));
        this.#finish(group);
      });
    } else if (target.isBusy()) RUNTIME_TIMERS.setTimer(BUSY_GATHER_MS, flush);
    else void Promise.resolve().then(flush);
    return group;
  }

  #flush(group: Group<Item, Result>): void {
    if (group.isClosed) return;
    this.#close(group);
    if (group.signals?.allAborted.aborted === true) return this.#finish(group);
    group.deadline ??= new Deadline(group.timeoutMs, group.signals?.allAborted);
    void this.#send(group.calls, group).then(() => this.#finish(group));
  }

  #close(group: Group<Item, Result>): void {
    group.isClosed = true;
    if (this.#groups.get(group.id) === group) this.#groups.delete(group.id);
    if (group.ticket !== undefined) this.#groups.delete(group.ticket);
  }

  #finish({ deadline, signals, ticket }: Group<Item, Result>): void {
    deadline?.cancel();
    signals?.detach();
    this.#target.order?.end(ticket!);
  }

  /** Sends the calls whose signals have not aborted, and settles their promises. This method never fails. */
  async #send(gathered: readonly GatheredCall<Item, Result>[], group: Group<Item, Result>): Promise<void> {
    const { signals, levels, deadline } = group;
    const calls = signals === undefined ? gathered : gathered.filter(({ signal }) => !signal!.aborted);
    if (calls.length === 0) return;
    try {
      const items = calls.map(({ item }) => item);
      const request = this.#target.send(items, levels, deadline!);
      if (signals !== undefined) for (const call of calls) call.request = request;
      const results = await request;
      // End the ticket before the callers go on, so that their next writes are not held.
      if (gathered === group.calls) this.#finish(group);
      calls.forEach(({ convert, resolve }, index) => resolve(convert(results[index]!) as never));
    } catch (error) {
      if (calls.length === 1 || !maySucceedInParts(error)) {
        calls.forEach(({ reject }) => reject(error));
        return;
      }
      // Send each half of the calls separately, so that in the end only the calls at fault fail.
      const half = calls.length >> 1;
      const first = this.#send(calls.slice(0, half), group);
      if (group.ticket !== undefined && !commute(calls)) await first;
      await Promise.all([first, this.#send(calls.slice(half), group)]);
    }
  }
}

function hasRoom<Item, Result>(group: Group<Item, Result>, length: number): boolean {
  const { calls, signals, deadline } = group;
  if (calls.length >= CALLS_MAX || group.length + length > LENGTH_MAX) return false;
  if (signals?.allAborted.aborted === true) return false;
  return deadline === undefined || deadline.leftMs >= LEFT_SHARE_MIN * deadline.timeoutMs;
}

/** Returns true if the writes of each key are identical, like the increments of a counter at its limit. */
function commute<Item, Result>(writes: readonly GatheredCall<Item, Result>[]): boolean {
  const lastByKey = new Map(writes.map(({ key, item }) => [key, item as Record<string, unknown>]));
  return writes.every(({ key, item }) => {
    const [one, last] = [item as Record<string, unknown>, lastByKey.get(key)!];
    return Object.keys({ ...one, ...last }).every((field) => one[field] === last[field]);
  });
}

function unchanged(result: unknown): unknown {
  return result;
}

/**
 * Returns whether a request was refused, with nothing written, because of its size or of a single call in it.
 */
function maySucceedInParts(error: unknown): boolean {
  if (!isShiplogError(error) || error.code === 'bad-config') return false;
  if (error.code === 'prefix-required' || error.code === 'row-damaged') return true;
  return httpStatusOf(error) === 413 || [400, 406, 409, 429].includes(error.status);
}

/**
 * Returns the same text for all calls that may share a request.
 *
 * Calls with a signal share only with each other. The request is then dropped once all its calls have been
 * aborted, and is not retried for the sake of a call that can't be aborted.
 */
function groupNameOf(options: GatherOptions | undefined): string {
  if (options === undefined) return '';
  const { timeout, ack, read, signal } = options;
  if (timeout === undefined && ack === undefined && read === undefined && signal == null) return '';
  return `${timeout} ${ack} ${read} ${signal != null}`;
}

/** Rejects each call of a group when its signal aborts. */
class CallSignals<Item, Result> {
  readonly #target: GatherTarget<Item, Result>;
  readonly #callsBySignal = new Map<AbortSignal, GatheredCall<Item, Result>[]>();
  readonly #controller = new AbortController();
  /** Aborts once every call has been rejected so. */
  readonly allAborted = this.#controller.signal;

  constructor(target: GatherTarget<Item, Result>) {
    this.#target = target;
  }

  follow(call: GatheredCall<Item, Result>): void {
    const sharing = this.#callsBySignal.get(call.signal!);
    if (sharing !== undefined) return void sharing.push(call);
    this.#callsBySignal.set(call.signal!, [call]);
    call.signal!.addEventListener('abort', this.#onAbort, { once: true });
  }

  detach(): void {
    for (const signal of this.#callsBySignal.keys()) signal.removeEventListener('abort', this.#onAbort);
  }

  readonly #onAbort = (event: Event): void => {
    const signal = event.target as AbortSignal;
    for (const { item, request, reject } of this.#callsBySignal.get(signal)!) {
      if (request !== undefined) this.#target.onAborted(item, request);
      reject(signal.reason);
    }
    this.#callsBySignal.delete(signal);
    if (this.#callsBySignal.size === 0) this.#controller.abort(signal.reason);
  };
}
