/** Combines the calls that a program makes in one turn of the event loop into one request. */
import { isShiplogError } from '../../base/coded-error.ts';
import type { AckLevel } from '../../protocol/ack-level.ts';
import type { CallOptions } from '../call-types.ts';
import { httpStatusOf } from '../errors.ts';
import { Deadline } from '../time/deadline.ts';
import { RUNTIME_TIMERS } from '../time/timers.ts';

export interface GatherOptions extends CallOptions {
  readonly ack?: AckLevel | undefined;
}

export interface GatherTarget<Item, Result> {
  /** Sends the items in one request, and returns one result for each item. */
  send(items: readonly Item[], ack: AckLevel | undefined, deadline: Deadline): Promise<readonly Result[]>;
  timeoutMsOf(options: CallOptions): number;
  /** Returns whether a new request would have to wait for earlier requests to finish. */
  isBusy(): boolean;
  /** Is called when a call is aborted after `send` has got its item. The request may go on for other calls. */
  onAborted(item: Item, request: Promise<unknown>): void;
}

interface GatheredCall<Item, Result> {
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
  readonly timeoutMs: number;
  readonly ack: AckLevel | undefined;
  readonly calls: GatheredCall<Item, Result>[];
  /** The number of characters in the keys and values of the calls. */
  length: number;
}

/** A larger burst is split, so that the node can work on one request while the program prepares the next. */
const CALLS_MAX = 1_000;
/**
 * The characters of keys and values in one request. Even at three bytes each, they fit into a node's batch.
 */
const LENGTH_MAX = 1 << 20;
/** While new requests have to wait anyway, the gatherer collects calls for this long, not for one turn. */
const BUSY_GATHER_MS = 10;

export class Gatherer<Item, Result> {
  readonly #target: GatherTarget<Item, Result>;
  /** The groups that still accept calls, by the result of `groupNameOf`. */
  readonly #groups = new Map<string, Group<Item, Result>>();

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
    item: Item,
    length: number,
    options: GatherOptions | undefined,
    convert = unchanged as (result: Result) => Converted,
  ): Promise<Converted> {
    const signal = options?.signal ?? undefined;
    signal?.throwIfAborted();
    const name = groupNameOf(options);
    let group = this.#groups.get(name);
    if (group !== undefined && (group.calls.length >= CALLS_MAX || group.length + length > LENGTH_MAX)) {
      this.#flush(name, group);
      group = undefined;
    }
    group ??= this.#open(name, options ?? {});
    group.length += length;
    const { calls } = group;
    return new Promise((resolve, reject) => void calls.push({ item, signal, convert, resolve, reject }));
  }

  #open(name: string, options: GatherOptions): Group<Item, Result> {
    const group = { timeoutMs: this.#target.timeoutMsOf(options), ack: options.ack, calls: [], length: 0 };
    this.#groups.set(name, group);
    const flush = (): void => this.#flush(name, group);
    if (this.#target.isBusy()) RUNTIME_TIMERS.setTimer(BUSY_GATHER_MS, flush);
    else void Promise.resolve().then(flush);
    return group;
  }

  #flush(name: string, group: Group<Item, Result>): void {
    if (this.#groups.get(name) !== group) return;
    this.#groups.delete(name);
    const { calls, ack, timeoutMs } = group;
    const signals = calls[0]!.signal === undefined ? undefined : followSignals(calls, this.#target);
    if (signals?.allAborted.aborted === true) return;
    const deadline = new Deadline(timeoutMs, signals?.allAborted);
    void this.#send(calls, ack, deadline).then(() => {
      deadline.cancel();
      signals?.detach();
    });
  }

  /** Sends the calls whose signals have not aborted, and settles their promises. This method never fails. */
  async #send(
    gathered: readonly GatheredCall<Item, Result>[],
    ack: AckLevel | undefined,
    deadline: Deadline,
  ): Promise<void> {
    const calls =
      deadline.signal === undefined ? gathered : gathered.filter(({ signal }) => !signal!.aborted);
    if (calls.length === 0) return;
    try {
      const items = calls.map(({ item }) => item);
      const request = this.#target.send(items, ack, deadline);
      if (deadline.signal !== undefined) for (const call of calls) call.request = request;
      const results = await request;
      calls.forEach(({ convert, resolve }, index) => resolve(convert(results[index]!) as never));
    } catch (error) {
      if (calls.length === 1 || !maySucceedInParts(error)) {
        calls.forEach(({ reject }) => reject(error));
        return;
      }
      // Send each half of the calls separately, so that in the end only the calls at fault fail.
      const half = calls.length >> 1;
      await Promise.all([
        this.#send(calls.slice(0, half), ack, deadline),
        this.#send(calls.slice(half), ack, deadline),
      ]);
    }
  }
}

function unchanged(result: unknown): unknown {
  return result;
}

/**
 * Returns whether a request was refused, with nothing written, because of its size or of a single call in it.
 */
function maySucceedInParts(error: unknown): boolean {
  if (!isShiplogError(error) || error.code === 'bad-config') return false;
  if (error.code === 'prefix-required') return true;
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
  const { timeout, ack, signal } = options;
  if (timeout === undefined && ack === undefined && signal == null) return '';
  return `${timeout} ${ack} ${signal != null}`;
}

/** Rejects each call when its signal aborts. `allAborted` aborts once every call has been rejected so. */
function followSignals<Item, Result>(
  calls: readonly GatheredCall<Item, Result>[],
  target: GatherTarget<Item, Result>,
): { readonly allAborted: AbortSignal; readonly detach: () => void } {
  const callsBySignal = new Map<AbortSignal, GatheredCall<Item, Result>[]>();
  for (const call of calls) {
    const sharing = callsBySignal.get(call.signal!);
    if (sharing === undefined) callsBySignal.set(call.signal!, [call]);
    else sharing.push(call);
  }
  const controller = new AbortController();
  const rejectCallsOf = (signal: AbortSignal): void => {
    signal.removeEventListener('abort', onAbort);
    for (const { item, request, reject } of callsBySignal.get(signal)!) {
      if (request !== undefined) target.onAborted(item, request);
      reject(signal.reason);
    }
    callsBySignal.delete(signal);
    if (callsBySignal.size === 0) controller.abort(signal.reason);
  };
  const onAbort = (event: Event): void => rejectCallsOf(event.target as AbortSignal);
  for (const signal of callsBySignal.keys()) {
    if (signal.aborted) rejectCallsOf(signal);
    else signal.addEventListener('abort', onAbort);
  }
  return {
    allAborted: controller.signal,
    detach: () => callsBySignal.forEach((_calls, signal) => signal.removeEventListener('abort', onAbort)),
  };
}
