/**
 * Time that passes only when it is told to, the same way every time: timers fire in the order of
 * their moments, those of one moment in the order in which they were set, and between two of them
 * everything that can happen without time passing has happened.
 */
import { type Clock, type Timer, sleep } from '../../lib/env/time/clock.ts';

interface PendingTimer {
  readonly atMs: number;
  /** Breaks ties. */
  readonly order: number;
  readonly callback: () => void;
  isCancelled: boolean;
}

export class FakeClock implements Clock {
  #nowMs = 0;
  #wallOffsetMs = 1_700_000_000_000;
  #suspendedMs = 0;
  #order = 0;
  #realWorkCount = 0;
  readonly #timers = new TimerHeap();
  #deferred: (() => void)[] = [];
  #defer: Clock['defer'] = (callback) => this.#deferred.push(callback);

  /**
   * Returns a clock for tests with real sockets, files or threads. Its timers wait for the test too, but
   * deferred callbacks run by themselves, in the real event loop.
   */
  static withRealTurns(): FakeClock {
    const clock = new FakeClock();
    clock.#defer = (callback) => setImmediate(callback);
    return clock;
  }

  monotonicMs(): number {
    return this.#nowMs;
  }

  wallMs(): number {
    return Math.floor(this.#wallOffsetMs + this.#nowMs);
  }

  sinceBootMs(): number {
    return this.#nowMs + this.#suspendedMs;
  }

  setTimer(delayMs: number, callback: () => void): Timer {
    this.#order += 1;
    const timer = {
      atMs: this.#nowMs + Math.max(0, delayMs),
      order: this.#order,
      callback,
      isCancelled: false,
    };
    this.#timers.add(timer);
    return { cancel: () => this.#timers.cancel(timer) };
  }

  defer(callback: () => void): void {
    this.#defer(callback);
  }

  /** Timers that are set: for tests that look for leaks. */
  get timerCount(): number {
    return this.#timers.size;
  }

  /** Sets the wall clock forward or back, as an operator or a time server would. Timers don't notice. */
  jumpWall(byMs: number): void {
    this.#wallOffsetMs += byMs;
  }

  /** Suspends the machine: the wall clock and the time since boot go on, the monotonic clock does not. */
  suspend(forMs: number): void {
    this.#wallOffsetMs += forMs;
    this.#suspendedMs += forMs;
  }

  /** Lets happen what needs no time: promises, and what was deferred. */
  async settle(): Promise<void> {
    await emptyPromiseQueue();
    while (this.#deferred.length > 0) {
      const turn = this.#deferred;
      this.#deferred = [];
      for (const callback of turn) callback();
      await emptyPromiseQueue();
    }
  }

  /** Lets `byMs` pass, timer by timer. */
  async advance(byMs: number): Promise<void> {
    const endMs = this.#nowMs + byMs;
    await this.settle();
    for (let next = this.#timers.first; next !== undefined && next.atMs <= endMs; next = this.#timers.first) {
      await this.#fire(next);
    }
    this.#nowMs = endMs;
  }

  /** Lets `byMs` pass within this call, so no promise or I/O runs between the timers. */
  advanceSync(byMs: number): void {
    const endMs = this.#nowMs + byMs;
    for (let next = this.#timers.first; next !== undefined && next.atMs <= endMs; next = this.#timers.first) {
      this.#call(next);
    }
    this.#nowMs = endMs;
  }

  /**
   * Lets time pass in steps until the promise settles. Unlike `until`, it leaves a millisecond for real I/O
   * before each step. So this clock outruns the real one, and slow I/O can reach a timeout: see `holdFor`.
   */
  async stepUntil<Value>(promise: Promise<Value>, stepMs = 50): Promise<Value> {
    const seen = watchSettling(promise);
    while (!seen.isSettled) {
      await new Promise((resolve) => setTimeout(resolve, 1));
      if (this.#realWorkCount === 0) this.advanceSync(stepMs);
    }
    return await promise;
  }

  /** Lets `stepMs` pass in every 5 ms of real time, until the promise settles. Unlike `stepUntil`, it runs what was deferred. */
  async advanceSlowlyUntil<Value>(promise: Promise<Value>, stepMs = 1): Promise<Value> {
    const seen = watchSettling(promise);
    while (!seen.isSettled) {
      await this.advance(stepMs);
      await new Promise((resolve) => setTimeout(resolve, 5));
    }
    return await promise;
  }

  /** Makes `stepUntil` take no step until `work` has settled, however busy the machine is. */
  holdFor(work: Promise<unknown>): void {
    const release = (): void => {
      this.#realWorkCount -= 1;
    };
    this.#realWorkCount += 1;
    work.then(release, release);
  }

  /**
   * Lets time pass until the promise settles, and returns what it brings.
   * @throws Error where nothing is left that could make it settle, or after `limitMs`.
   */
  async until<Value>(promise: Promise<Value>, limitMs = 600_000): Promise<Value> {
    const endMs = this.#nowMs + limitMs;
    const seen = watchSettling(promise);
    await this.settle();
    while (!seen.isSettled) {
      const next = this.#timers.first;
      if (next === undefined) throw new Error('waiting for something that can not happen: no timer is set');
      if (next.atMs > endMs) throw new Error(`did not happen within ${limitMs} ms`);
      await this.#fire(next);
    }
    return await promise;
  }

  /** Lets time pass, in steps, until the condition holds. */
  async untilTrue(condition: () => boolean, limitMs = 600_000): Promise<void> {
    const endMs = this.#nowMs + limitMs;
    await this.settle();
    while (!condition()) {
      if (this.#nowMs >= endMs) {
        throw new Error(`did not become true within ${limitMs} ms: ${condition.toString()}`);
      }
      await this.until(sleep(this, 10));
    }
  }

  /**
   * The same time for one process: after `end`, none of its callbacks is called any more, as after a crash.
   */
  incarnation(): Clock & { readonly end: () => void } {
    let isOver = false;
    const whileAlive = (callback: () => void) => (): void => {
      if (!isOver) callback();
    };
    return {
      monotonicMs: () => this.monotonicMs(),
      wallMs: () => this.wallMs(),
      sinceBootMs: () => this.sinceBootMs(),
      setTimer: (delayMs, callback) => this.setTimer(delayMs, whileAlive(callback)),
      defer: (callback) => this.defer(whileAlive(callback)),
      end: () => {
        isOver = true;
      },
    };
  }

  async #fire(timer: PendingTimer): Promise<void> {
    this.#call(timer);
    await this.settle();
  }

  #call(timer: PendingTimer): void {
    this.#timers.removeFirst();
    this.#nowMs = Math.max(this.#nowMs, timer.atMs);
    timer.callback();
  }
}

function watchSettling(promise: Promise<unknown>): { readonly isSettled: boolean } {
  const seen = { isSettled: false };
  const settled = (): void => {
    seen.isSettled = true;
  };
  promise.then(settled, settled);
  return seen;
}

/** A binary heap: a simulation sets and fires thousands of timers a second. */
class TimerHeap {
  readonly #heap: PendingTimer[] = [];
  #size = 0;

  get size(): number {
    return this.#size;
  }

  get first(): PendingTimer | undefined {
    while (this.#heap[0]?.isCancelled === true) this.#pop();
    return this.#heap[0];
  }

  add(timer: PendingTimer): void {
    const heap = this.#heap;
    let index = heap.length;
    for (; index > 0;) {
      const parent = (index - 1) >> 1;
      if (!isBefore(timer, heap[parent]!)) break;
      heap[index] = heap[parent]!;
      index = parent;
    }
    heap[index] = timer;
    this.#size += 1;
  }

  /** It stays in the heap until it comes to the top: most are cancelled long before their time. */
  cancel(timer: PendingTimer): void {
    if (timer.isCancelled) return;
    timer.isCancelled = true;
    this.#size -= 1;
  }

  removeFirst(): void {
    const first = this.#pop();
    if (first !== undefined) this.cancel(first);
  }

  #pop(): PendingTimer | undefined {
    const heap = this.#heap;
    const first = heap[0];
    const last = heap.pop();
    if (last === undefined || heap.length === 0) return first;
    let index = 0;
    for (;;) {
      let child = 2 * index + 1;
      if (child >= heap.length) break;
      if (child + 1 < heap.length && isBefore(heap[child + 1]!, heap[child]!)) child += 1;
      if (!isBefore(heap[child]!, last)) break;
      heap[index] = heap[child]!;
      index = child;
    }
    heap[index] = last;
    return first;
  }
}

function isBefore(one: PendingTimer, other: PendingTimer): boolean {
  return one.atMs < other.atMs || (one.atMs === other.atMs && one.order < other.order);
}

const IMMEDIATES_AT_ONCE = 32;
const waiting: (() => void)[] = [];
let immediateCount = 0;

/**
 * Node runs all promises before the next callback of `setImmediate`, also within one turn of the event loop.
 * A turn takes longer than what happens between most timers, so one turn serves several calls.
 */
function emptyPromiseQueue(): Promise<void> {
  return new Promise((resolve) => {
    waiting.push(resolve);
    if (immediateCount === 0) setImmediates();
  });
}

function setImmediates(): void {
  for (; immediateCount < IMMEDIATES_AT_ONCE; immediateCount += 1) setImmediate(goOn);
}

function goOn(): void {
  immediateCount -= 1;
  waiting.shift()?.();
  if (immediateCount === 0 && waiting.length > 0) setImmediates();
}
