/**
 * Tells a failover, which commands wait for, from an outage, in which they fail at once. There is one breaker for
 * reads and one for writes.
 *
 *     available ──a call gets no service──▶ in doubt ──a whole timeout without service──▶ outage
 *         ▲──────────────── any call or probe is served ────────────────────────────────────┘
 *
 * Probes run from the first doubt on, because an impatient client never waits for a whole timeout itself.
 * A probe that finds a wrong URL, CA or token begins the outage at once, because no failover will mend that.
 */
import { messageOf } from '../../base/errors.ts';
import { isShiplogError } from '../../client/index.ts';
import { type Clock, sleep } from '../../env/time/clock.ts';
import type { GatewayLog } from '../observe/gateway-log.ts';
import type { GatewayStats } from '../observe/gateway-stats.ts';
import { ReplyError, bytesOfText } from '../../evaluator/resp/reply.ts';
import { isMisconfiguration } from './misconfiguration.ts';

export interface BreakerParts {
  readonly clock: Clock;
  readonly log: GatewayLog;
  readonly stats: GatewayStats;
  readonly timeoutMs: number;
  /** Aborts when the gateway closes. */
  readonly closed: AbortSignal;
}

const PROBE_PAUSE_MS = 250;
/** A call ends up to this long before its timeout, if no further attempt fits in. */
const EARLY_END_MS = 1_000;
/** In an outage, one command in each pause starts a probe and waits this long for it. So a recovery shows at once. */
const RECHECK_WAIT_MS = 100;
const RECHECK_PAUSE_MS = 500;

/** Says that a call was not made, because no node serves it. */
export class Outage extends ReplyError {}

export class CircuitBreaker {
  readonly #subject: 'reads' | 'writes';
  readonly #probe: () => Promise<unknown>;
  readonly #parts: BreakerParts;
  #servedMs = -Infinity;
  #doubtSinceMs: number | undefined;
  #outage: Outage | undefined;
  #isProbing = false;
  #recheckedMs = -Infinity;

  constructor(subject: 'reads' | 'writes', probe: () => Promise<unknown>, parts: BreakerParts) {
    this.#subject = subject;
    this.#probe = probe;
    this.#parts = parts;
  }

  get isAvailable(): boolean {
    return this.#outage === undefined;
  }

  /** True from a failed call until one is served. */
  get isInDoubt(): boolean {
    return this.#doubtSinceMs !== undefined;
  }

  /** @throws Outage during an outage, without making the call; the call's errors. */
  run<Result>(call: () => Promise<Result>): Promise<Result> {
    return this.isAvailable ? this.#observe(call) : this.check().then(() => this.#observe(call));
  }

  /** @throws Outage during an outage. */
  async check(): Promise<void> {
    const { clock } = this.#parts;
    if (!this.isAvailable && clock.monotonicMs() - this.#recheckedMs >= RECHECK_PAUSE_MS) {
      this.#recheckedMs = clock.monotonicMs();
      await Promise.race([this.#probeOnce(), sleep(clock, RECHECK_WAIT_MS)]);
    }
    if (this.#outage !== undefined) throw this.#outage;
  }

  /** Starts a probe if nothing was served for `idleMs`. */
  probeIfIdle(idleMs: number): void {
    if (this.#parts.clock.monotonicMs() - this.#servedMs >= idleMs) void this.#probeUntilServed();
  }

  async #observe<Result>(call: () => Promise<Result>, isProbe = false): Promise<Result> {
    const startMs = this.#parts.clock.monotonicMs();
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
    // A gateway may have a token that only reads, or that lacks some databases. But it must be able to read the
    // probe's key, as at its start. So only a probe can tell what a forbidden read means.
    const isForbiddenRead = this.#subject === 'reads' && isShiplogError(error) && error.status === 403;
    if (isForbiddenRead && !isProbe) void this.#probeUntilServed();
    else if (!isForbiddenRead && isOwnFault(error)) this.#noteServed();
    else this.#noteFailure(startMs, error, isProbe);
  }

  #noteServed(): void {
    const { clock, log } = this.#parts;
    this.#servedMs = clock.monotonicMs();
    if (!this.isAvailable) {
      const seconds = Math.round((this.#servedMs - this.#doubtSinceMs!) / 1_000);
      log.info(`the outage is over: the cluster serves ${this.#subject} again, after ${seconds} s`);
    }
    this.#doubtSinceMs = undefined;
    this.#outage = undefined;
  }

  #noteFailure(startMs: number, error: unknown, isProbe: boolean): void {
    const { clock, log, stats, timeoutMs, closed } = this.#parts;
    if (closed.aborted) return;
    this.#doubtSinceMs = Math.min(this.#doubtSinceMs ?? Infinity, Math.max(startMs, this.#servedMs));
    void this.#probeUntilServed();
    const doubtMs = clock.monotonicMs() - this.#doubtSinceMs;
    // A call that was served since the probe began may have had newer settings.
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
      await sleep(this.#parts.clock, PROBE_PAUSE_MS);
    } while (this.#doubtSinceMs !== undefined && !this.#parts.closed.aborted);
    this.#isProbing = false;
  }

  async #probeOnce(): Promise<void> {
    // The state of the breaker holds what the error says.
    await this.#observe(this.#probe, true).catch(() => {});
  }
}

/** Returns true if a working cluster has refused this one call. */
function isOwnFault(error: unknown): boolean {
  if (!isShiplogError(error) || error.code === 'bad-config' || error.status === 401) return false;
  return error.status < 500 || error.code === 'disk-full' || error.code === 'outdated-member';
}

/** A command that fails at once has written nothing, so its error must not be that of an unknown outcome. */
function causeOf(error: unknown): { readonly code: string; readonly message: string } {
  if (!isShiplogError(error)) return { code: 'timeout', message: 'no answer came in time' };
  if (error.code === 'outcome-unknown') return causeOf(error.cause);
  return { code: error.code, message: messageOf(error) };
}
