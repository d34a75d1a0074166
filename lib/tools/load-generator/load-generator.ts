/**
 * Sends the benchmark's requests to one node, in one of two modes:
 * - Closed loop: each connection sends its next request when a response arrives.
 * - Fixed rate: requests are sent on a schedule, even if earlier ones are unanswered.
 *
 * A run passes through these states:
 *
 *   running ── time up, request limit, abort ──▶ draining ── all answered, or timeout ──▶ done
 */
import { messageOf } from '../../base/errors.ts';
import type { Clock, Timer } from '../../env/time/clock.ts';
import type { RawConnect } from '../../env/network/raw-connection.ts';
import { LoadConnection, type UnansweredRequest } from './load-connection.ts';
import { type LoadFigures, LoadRecorder } from './load-figures.ts';
import type { Protocol, RequestKind, RequestTemplate } from './protocol.ts';
import { RateSchedule } from './rate-schedule.ts';
import type { Workload } from './workload.ts';

export interface LoadPlan {
  readonly connections: number;
  /** The number of requests in flight on each connection. */
  readonly pipeline: number;
  /**
   * The most requests to send. The load ends at this count or after `durationMs`, whichever comes first. At
   * least one of the two options must be set.
   */
  readonly requestsMax?: number;
  readonly durationMs?: number;
  /** The fixed rate of all connections together. Without it, the load is a closed loop. */
  readonly requestsPerS?: number;
}

export interface LoadGeneratorOptions {
  readonly clock: Clock;
  readonly connect: RawConnect;
  readonly url: string;
  readonly protocol: Protocol;
  readonly workload: Workload;
  readonly plan: LoadPlan;
  /**
   * The generator busy-waits this long before each scheduled request; 0 turns that off. A timer can fire up
   * to 2 ms late, which would count as the node's latency.
   */
  readonly spinMs?: number;
}

export interface LoadProgress {
  readonly answered: number;
  readonly failed: number;
  readonly elapsedMs: number;
  /** The completed share of the load, from 0 to 1. */
  readonly fraction: number;
}

const SPIN_MS = 2.5;
const TIMER_MS_MIN = 0.001;
/** The generator waits this long for outstanding responses after it stops sending. */
const DRAIN_MS = 5_000;
const RECONNECT_MS = 100;
/**
 * At most this many connections are opened at once. TLS handshakes cost CPU on both sides, so thousands in
 * parallel would time out.
 */
const OPENING_MAX = 64;
/** The generator gives up after this long without any open connection. */
const GIVE_UP_MS = 10_000;

const KINDS: readonly RequestKind[] = ['get', 'set', 'del'];

export class LoadGenerator {
  readonly #options: LoadGeneratorOptions;
  readonly #templates: ReadonlyMap<RequestKind, RequestTemplate>;
  readonly #record = new LoadRecorder();
  readonly #open = new Set<LoadConnection>();
  /** At a fixed rate, this lists a connection once for each free slot in its pipeline, longest idle first. */
  #idle: LoadConnection[] = [];
  readonly #timers = new Set<Timer>();
  readonly #done = Promise.withResolvers<void>();
  readonly #requestsMax: number;
  #schedule: RateSchedule | undefined;
  #state: 'new' | 'running' | 'draining' | 'done' = 'new';
  #startMs = 0;
  #endMs = 0;
  #started = 0;
  #isWakeSet = false;
  #disconnectedSinceMs: number | undefined;

  constructor(options: LoadGeneratorOptions) {
    this.#options = options;
    this.#templates = new Map(KINDS.map((kind) => [kind, options.protocol.template(kind)]));
    const { requestsMax = Infinity, durationMs = Infinity, requestsPerS } = options.plan;
    this.#requestsMax =
      requestsPerS === undefined
        ? requestsMax
        : Math.min(requestsMax, Math.round((durationMs / 1_000) * requestsPerS));
  }

  get progress(): LoadProgress {
    const { durationMs = Infinity } = this.#options.plan;
    const { answered, failed } = this.#record;
    const elapsedMs =
      this.#state === 'new' ? 0 : (this.#state === 'done' ? this.#endMs : this.#nowMs()) - this.#startMs;
    return {
      answered,
      failed,
      elapsedMs,
      fraction: Math.min(1, Math.max(elapsedMs / durationMs, (answered + failed) / this.#requestsMax)),
    };
  }

  /**
   * Runs the load and resolves with its figures, even after an abort or the loss of the node. Failed requests
   * are counted, not thrown.
   * @throws TransportError if the initial connections fail.
   */
  async run(signal?: AbortSignal): Promise<LoadFigures> {
    await this.#openAll();
    this.#startMs = this.#nowMs();
    this.#endMs = this.#startMs;
    this.#state = 'running';
    const stop = (): void => this.#drain();
    signal?.addEventListener('abort', stop, { once: true });
    try {
      this.#begin();
      if (signal?.aborted === true) stop();
      await this.#done.promise;
    } finally {
      signal?.removeEventListener('abort', stop);
      this.#finish();
    }
    return this.#record.figures(this.#endMs - this.#startMs);
  }

  async #openAll(): Promise<void> {
    const connections = Array.from({ length: this.#options.plan.connections }, () => this.#makeConnection());
    // The parallel loops share this iterator, so no connection is opened twice.
    const waiting = connections.values();
    const openSome = async (): Promise<void> => {
      for (const connection of waiting) await connection.open();
    };
    const outcomes = await Promise.allSettled(Array.from({ length: OPENING_MAX }, openSome));
    const failure = outcomes.find((outcome) => outcome.status === 'rejected');
    if (failure !== undefined) {
      for (const connection of connections) connection.close();
      throw failure.reason;
    }
    for (const connection of connections) if (connection.isOpen) this.#open.add(connection);
  }

  #begin(): void {
    const { requestsPerS, durationMs } = this.#options.plan;
    if (requestsPerS !== undefined) {
      this.#schedule = new RateSchedule(this.#startMs, requestsPerS);
      for (let slot = 0; slot < this.#options.plan.pipeline; slot += 1) this.#idle.push(...this.#open);
    }
    if (durationMs !== undefined) {
      // A fixed-rate run ends with its last answer. Its timer is a fallback, which allows for slow responses.
      this.#after(this.#schedule === undefined ? durationMs : durationMs + DRAIN_MS, () =>
        this.#schedule === undefined ? this.#drain() : this.#done.resolve(),
      );
    }
    if (this.#schedule === undefined) for (const connection of this.#open) this.#fill(connection);
    else this.#sendDue();
    if (this.#open.size === 0) this.#disconnectedSinceMs = this.#startMs;
    // Replace the connections that were lost before the load began. Opening many connections takes a while,
    // and the node may have closed the first ones for being idle.
    for (let lost = this.#options.plan.connections - this.#open.size; lost > 0; lost -= 1) {
      void this.#reconnect();
    }
    this.#endIfComplete();
  }

  /** Fills the connection's pipeline, in a closed loop. */
  #fill(connection: LoadConnection): void {
    const { workload } = this.#options;
    const nowMs = this.#nowMs();
    while (connection.freeCount > 0 && this.#started < this.#requestsMax) {
      this.#started += 1;
      connection.start(workload.kind(), workload.key(), nowMs);
    }
    connection.flush();
  }

  /** At a fixed rate, sends the due requests for as long as a connection is free. */
  #sendDue(nowMs = this.#nowMs()): void {
    const schedule = this.#schedule!;
    const { workload } = this.#options;
    const dueCount = Math.min(this.#requestsMax, schedule.dueCount(nowMs));
    const used: LoadConnection[] = [];
    while (this.#started < dueCount && this.#idle.length > 0) {
      const connection = this.#idle.shift()!;
      connection.start(workload.kind(), workload.key(), schedule.dueMs(this.#started));
      this.#started += 1;
      used.push(connection);
    }
    for (const connection of used) connection.flush();
    // Overdue requests need no timer: the next response frees a connection, and calls this method again.
    if (this.#started === dueCount && this.#started < this.#requestsMax) {
      this.#wakeAt(schedule.dueMs(this.#started));
    }
  }

  #wakeAt(dueMs: number): void {
    if (this.#isWakeSet) return;
    this.#isWakeSet = true;
    const wake = (): void => {
      this.#isWakeSet = false;
      if (this.#state === 'running') this.#sendDue();
    };
    const spinMs = this.#options.spinMs ?? SPIN_MS;
    const waitMs = dueMs - this.#nowMs() - spinMs;
    if (waitMs <= 0 && spinMs > 0) this.#options.clock.defer(wake);
    // A tiny delay can vanish in rounding, and the timer would keep firing at the same clock time.
    else this.#after(Math.max(waitMs, TIMER_MS_MIN), wake);
  }

  #makeConnection(): LoadConnection {
    const { connect, url, protocol, plan } = this.#options;
    return new LoadConnection({
      connect,
      url,
      protocol,
      templates: this.#templates,
      pipeline: plan.pipeline,
      onAnswer: (connection, kind, sinceMs, status) => this.#takeAnswer(connection, kind, sinceMs, status),
      onRead: (connection) => this.#continue(connection),
      onLost: (connection, unanswered, error) => this.#takeLoss(connection, unanswered, error),
    });
  }

  #takeAnswer(connection: LoadConnection, kind: RequestKind, sinceMs: number, status: number): void {
    this.#endMs = this.#nowMs();
    const isMissing = status === 404 && kind !== 'set';
    if (status === 200 || isMissing) this.#record.answer(kind, this.#endMs - sinceMs, isMissing);
    else this.#record.fail(`status ${status}`);
    if (this.#schedule !== undefined) this.#idle.push(connection);
  }

  #continue(connection: LoadConnection): void {
    if (this.#state === 'running') {
      if (this.#schedule === undefined) this.#fill(connection);
      else this.#sendDue();
    }
    this.#endIfComplete();
  }

  #takeLoss(connection: LoadConnection, unanswered: readonly UnansweredRequest[], error: Error): void {
    if (this.#state === 'new') return;
    this.#endMs = this.#nowMs();
    this.#open.delete(connection);
    this.#idle = this.#idle.filter((each) => each !== connection);
    for (let count = unanswered.length; count > 0; count -= 1) this.#record.fail(messageOf(error));
    if (this.#open.size === 0) this.#disconnectedSinceMs ??= this.#nowMs();
    this.#endIfComplete();
    if (this.#state === 'running') this.#after(RECONNECT_MS, () => void this.#reconnect());
  }

  /**
   * Replaces a lost connection. Retries until it succeeds, the run ends, or no connection has been open for
   * `GIVE_UP_MS`. Never rejects.
   */
  async #reconnect(): Promise<void> {
    if (this.#state !== 'running') return;
    const connection = this.#makeConnection();
    try {
      await connection.open();
    } catch (error) {
      if (this.#disconnectedSinceMs !== undefined && this.#nowMs() - this.#disconnectedSinceMs > GIVE_UP_MS) {
        this.#record.giveUp(messageOf(error));
        this.#done.resolve();
      } else this.#after(RECONNECT_MS, () => void this.#reconnect());
      return;
    }
    if (this.#hasEnded()) {
      connection.close();
      return;
    }
    this.#disconnectedSinceMs = undefined;
    this.#open.add(connection);
    if (this.#schedule !== undefined) {
      for (let slot = 0; slot < this.#options.plan.pipeline; slot += 1) this.#idle.push(connection);
    }
    this.#continue(connection);
  }

  #hasEnded(): boolean {
    return this.#state !== 'running';
  }

  /** Stops sending and waits for the requests in flight. */
  #drain(): void {
    if (this.#state !== 'running') return;
    // Send the requests that are due by now, so that they do not count as unsent.
    const nowMs = this.#nowMs();
    if (this.#schedule !== undefined) this.#sendDue(nowMs);
    this.#state = 'draining';
    this.#countUnsent(nowMs);
    this.#after(DRAIN_MS, () => this.#done.resolve());
    this.#endIfComplete();
  }

  #endIfComplete(): void {
    const isOver = this.#state === 'draining' || this.#started >= this.#requestsMax;
    if (isOver && this.#record.answered + this.#record.failed === this.#started) this.#done.resolve();
  }

  #countUnsent(nowMs: number): void {
    if (this.#schedule === undefined) return;
    const dueCount = Math.min(this.#requestsMax, this.#schedule.dueCount(nowMs));
    for (let index = this.#started; index < dueCount; index += 1) {
      this.#record.neverSent(this.#options.workload.kind(), nowMs - this.#schedule.dueMs(index));
    }
  }

  #finish(): void {
    const nowMs = this.#nowMs();
    if (this.#state === 'running') this.#countUnsent(nowMs);
    this.#state = 'done';
    for (const timer of this.#timers) timer.cancel();
    for (const connection of this.#open) {
      for (const { kind, sinceMs } of connection.close()) {
        this.#endMs = nowMs;
        this.#record.abandon(kind, nowMs - sinceMs);
      }
    }
  }

  #after(delayMs: number, callback: () => void): void {
    const timer = this.#options.clock.setTimer(delayMs, () => {
      this.#timers.delete(timer);
      callback();
    });
    this.#timers.add(timer);
  }

  #nowMs(): number {
    return this.#options.clock.monotonicMs();
  }
}
