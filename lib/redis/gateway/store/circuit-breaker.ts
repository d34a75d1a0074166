/**
 * Distinguishes a failover, during which commands wait, from an outage, during which they fail immediately.
 * There is one breaker for reads and one for writes.
 *
 *     available ──a request fails──▶ in doubt ──no success for a whole timeout──▶ outage
 *         ▲──────────────── any request or probe succeeds ──────────────────────────┘
 *
 * The breaker sends its own probes from the first failure on, because clients may disconnect before a whole
 * timeout has passed. If a probe finds a wrong URL, CA or token, the outage begins immediately, because no
 * failover will fix that.
 */
import { messageOf } from '../../../base/errors.ts';
import { isShiplogError } from '../../../client/index.ts';
import { type Clock, sleep } from '../../../env/time/clock.ts';
import type { GatewayLog } from '../observe/gateway-log.ts';
import type { GatewayStats } from '../observe/gateway-stats.ts';
import { ReplyError, bytesOfText } from '../../evaluator/resp/reply.ts';
import { isMisconfiguration } from './misconfiguration.ts';

export interface BreakerDependencies {
  readonly clock: Clock;
  readonly log: GatewayLog;
  readonly stats: GatewayStats;
  readonly timeoutMs: number;
  /** Aborts when the gateway closes. */
  readonly closed: AbortSignal;
}

const PROBE_PAUSE_MS = 250;
/**
 * The circuit breaker declares an outage when requests have been failing for a whole command timeout. It
 * accepts a period that is up to this much shorter, because a request gives up just before its timeout if no
 * time is left for a retry.
 */
const EARLY_END_MS = 1_000;
/**
 * During an outage, commands fail immediately. But once every `RECHECK_PAUSE_MS`, a command first sends a
 * test request to see whether the cluster is back. It waits at most this long for the response.
 */
const RECHECK_WAIT_MS = 100;
const RECHECK_PAUSE_MS = 500;

/** Thrown instead of sending a request while the cluster is unavailable. */
export class Outage extends ReplyError {}

export class CircuitBreaker {
  readonly #subject: 'reads' | 'writes';
  readonly #probe: () => Promise<unknown>;
  readonly #dependencies: BreakerDependencies;
  #servedMs = -Infinity;
  #doubtSinceMs: number | undefined;
  #outage: Outage | undefined;
  #isProbing = false;
  #recheckedMs = -Infinity;

  constructor(subject: 'reads' | 'writes', probe: () => Promise<unknown>, dependencies: BreakerDependencies) {
    this.#subject = subject;
    this.#probe = probe;
    this.#dependencies = dependencies;
  }

  get isAvailable(): boolean {
    return this.#outage === undefined;
  }

  /** True from a failed request until the next successful request. */
  get isInDoubt(): boolean {
    return this.#doubtSinceMs !== undefined;
  }

  /**
   * Runs `call`, a request to the cluster, and passes on its result or error.
   * @throws Outage if the cluster is known to be down. `call` is then not run.
   */
  run<Result>(call: () => Promise<Result>): Promise<Result> {
    return this.isAvailable ? this.#observe(call) : this.check().then(() => this.#observe(call));
  }

  /** @throws Outage during an outage. */
  async check(): Promise<void> {
    const { clock } = this.#dependencies;
    if (!this.isAvailable && clock.monotonicMs() - this.#recheckedMs >= RECHECK_PAUSE_MS) {
      this.#recheckedMs = clock.monotonicMs();
      await Promise.race([this.#probeOnce(), sleep(clock, RECHECK_WAIT_MS)]);
    }
    if (this.#outage !== undefined) throw this.#outage;
  }

  /**
   * Sends a test request to the cluster if no request has succeeded for `idleMs`, so that even an idle
   * gateway notices an outage.
   */
  probeIfIdle(idleMs: number): void {
    if (this.#dependencies.clock.monotonicMs() - this.#servedMs >= idleMs) void this.#probeUntilServed();
  }

  async #observe<Result>(call: () => Promise<Result>, isProbe = false): Promise<Result> {
    const startMs = this.#dependencies.clock.monotonicMs();
    try {
      const result = await call();
      this.#noteServed();
      return result;
    } catch (error) {
      this.#noteError(startMs, error, isProbe);
      throw error;
    }
  }

  #noteError(startMs: number, error: unknown, isProbe: boolean): void {
    // A 403 may mean only that the gateway's access token is read-only, or excludes one database. So if a
    // read gets a 403, test the token by reading a key that every valid token may read. Count a failure
    // towards an outage only if that test read (the probe) fails too.
    const isForbiddenRead = this.#subject === 'reads' && isShiplogError(error) && error.status === 403;
    if (isForbiddenRead && !isProbe) void this.#probeUntilServed();
    else if (!isForbiddenRead && isOwnFault(error)) this.#noteServed();
    else this.#noteFailure(startMs, error, isProbe);
  }

  #noteServed(): void {
    const { clock, log } = this.#dependencies;
    this.#servedMs = clock.monotonicMs();
    if (!this.isAvailable) {
      const seconds = Math.round((this.#servedMs - this.#doubtSinceMs!) / 1_000);
      log.info(`the outage is over: the cluster serves ${this.#subject} again, after ${seconds} s`);
    }
    this.#doubtSinceMs = undefined;
    this.#outage = undefined;
  }

  #noteFailure(startMs: number, error: unknown, isProbe: boolean): void {
    const { clock, log, stats, timeoutMs, closed } = this.#dependencies;
    if (closed.aborted) return;
    this.#doubtSinceMs = Math.min(this.#doubtSinceMs ?? Infinity, Math.max(startMs, this.#servedMs));
    void this.#probeUntilServed();
    const doubtMs = clock.monotonicMs() - this.#doubtSinceMs;
    // If a probe fails because of a wrong URL, CA or token, waiting won't help, so declare an outage at once.
    // The exception is when another request has succeeded since the probe began: the configuration may have
    // been fixed by now.
    const isLasting = isProbe && startMs >= this.#servedMs && isMisconfiguration(error);
    if (!isLasting && doubtMs < Math.max(timeoutMs / 2, timeoutMs - EARLY_END_MS)) return;

    const { code, message } = causeOf(error);
    if (this.isAvailable) {
      stats.counts.outages += 1;
      log.warn(`an outage has begun: no node serves ${this.#subject}, so they fail at once: ${message}`);
    }
    this.#outage = new Outage(bytesOfText(`ERR ${code}: no node serves ${this.#subject}: ${message}`));
  }

  async #probeUntilServed(): Promise<void> {
    if (this.#isProbing) return;
    this.#isProbing = true;
    do {
      await this.#probeOnce();
      await sleep(this.#dependencies.clock, PROBE_PAUSE_MS);
    } while (this.#doubtSinceMs !== undefined && !this.#dependencies.closed.aborted);
    this.#isProbing = false;
  }

  async #probeOnce(): Promise<void> {
    // `#observe` has already recorded the error in the breaker's state.
    await this.#observe(this.#probe, true).catch(() => {});
  }
}

/** Returns true if the cluster is working, and has rejected only this particular request. */
function isOwnFault(error: unknown): boolean {
  if (!isShiplogError(error) || error.code === 'bad-config' || error.status === 401) return false;
  return error.status < 500 || error.code === 'disk-full' || error.code === 'outdated-member';
}

/**
 * Returns the error that commands report during an outage. An `outcome-unknown` error is replaced by its
 * cause: it would suggest that the command may have run, but the breaker rejects commands without sending
 * them.
 */
function causeOf(error: unknown): { readonly code: string; readonly message: string } {
  if (!isShiplogError(error)) return { code: 'timeout', message: 'no answer came in time' };
  if (error.code === 'outcome-unknown') return causeOf(error.cause);
  return { code: error.code, message: messageOf(error) };
}
