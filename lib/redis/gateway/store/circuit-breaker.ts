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
import { loggedMessage } from '../../../env/observe/logged-key.ts';
import type { GatewayLog } from '../observe/gateway-log.ts';
import type { GatewayStats } from '../observe/gateway-stats.ts';
import { ReplyError, bytesOfText } from '../../evaluator/resp/reply.ts';

export interface BreakerDependencies {
  readonly clock: Clock;
  readonly log: GatewayLog;
  readonly stats: GatewayStats;
  readonly timeoutMs: number;
  /** Aborts when the gateway closes. */
  readonly closed: AbortSignal;
}

const PROBE_PAUSE_MS = 250;
/** An outage may begin this much early, because a request gives up when no time is left for a retry. */
const EARLY_END_MS = 1_000;
/** During an outage, one command per `RECHECK_PAUSE_MS` first waits up to this long for a probe. */
const RECHECK_WAIT_MS = 100;
const RECHECK_PAUSE_MS = 500;
/** The 4xx statuses with which a proxy may report that the nodes are down or busy, or a request too large. */
const TRANSIENT_PROXY_STATUSES = new Set([404, 408, 413, 429]);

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

  /** Runs a request. @throws Outage instead, during an outage. */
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

  /** Probes if no request has succeeded for `idleMs`, so that even an idle gateway notices an outage. */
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
    // A 403 may concern only one database. It counts as a failure only for the probe, whose key every valid
    // token may read.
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
    // If a request has succeeded since the probe began, the configuration may have been fixed.
    const isLasting = isProbe && startMs >= this.#servedMs && isMisconfiguration(error);
    if (!isLasting && doubtMs < Math.max(timeoutMs / 2, timeoutMs - EARLY_END_MS)) return;

    const { code, message } = causeOf(error);
    if (this.isAvailable) {
      stats.counts.outages += 1;
      log.warn(
        `an outage has begun: no node serves ${this.#subject}, so they fail at once: ${loggedMessage(message)}`,
      );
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
  return error.status < 500 || ['disk-full', 'outdated-member', 'row-damaged'].includes(error.code);
}

/** Returns the error to report in an outage. It is never `outcome-unknown`, because nothing is sent. */
function causeOf(error: unknown): { readonly code: string; readonly message: string } {
  if (!isShiplogError(error)) return { code: 'timeout', message: 'no answer came in time' };
  if (error.code === 'outcome-unknown') return causeOf(error.cause);
  return { code: error.code, message: messageOf(error) };
}

/** Returns whether the gateway's URLs, CA or token caused the error, so that waiting won't help. */
export function isMisconfiguration(error: unknown): boolean {
  if (!isShiplogError(error)) return false;
  if (error.code !== 'peer-protocol') {
    return error.code === 'bad-config' || error.status === 401 || error.status === 403;
  }
  const { status } = error.extra;
  return typeof status === 'number' && status >= 400 && status < 500 && !TRANSIENT_PROXY_STATUSES.has(status);
}
