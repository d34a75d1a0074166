/**
 * Ends a watch on a node that can't confirm that it is current. Silence would tell the client that nothing has
 * changed, while another node could tell it better.
 */
import { LIMITS } from '../../base/limits.ts';
import type { ReadLevel } from '../../protocol/read-level.ts';
import type { CurrentReads } from '../../services/freshness/current-reads.ts';

/** A watch makes its node keep this bound, and so renew its confirmation at half of it. */
const KEPT_BOUND_MS = 2_000;
/** A node that is not yet sure when to end a watch checks again after this time at the earliest. */
const RECHECK_MS_MIN = 100;

interface AskedFreshness {
  readonly level: ReadLevel | undefined;
  readonly waitMs: number;
}

export class WatchCurrency {
  readonly #current: CurrentReads;
  readonly #asked: AskedFreshness;
  /** A long poll's `wait` may be shorter than a round trip or a failover, so it can only lengthen this. */
  readonly #patienceMs: number;

  constructor(current: CurrentReads, asked: AskedFreshness) {
    this.#current = current;
    this.#asked = asked;
    this.#patienceMs = Math.max(asked.waitMs, LIMITS.positionWaitMs);
  }

  /**
   * What a watch without initial rows needs at its start. Changes come in order from any node, so by default the
   * node only refuses a watch that it would end at once.
   */
  get opening(): AskedFreshness {
    if (this.#asked.level !== undefined || this.#level !== 'current') return this.#asked;
    if (this.#current.mayAnswer('current')) return { ...this.#asked, level: 'any' };
    return { level: this.#patienceMs, waitMs: this.#patienceMs };
  }

  /** True if the primary has lately confirmed this node's data, as it does for a healthy read replica. */
  get isKeepingUp(): boolean {
    const { isAnswered, sinceMs } = this.#current.confirmation;
    return isAnswered && sinceMs < KEPT_BOUND_MS;
  }

  /**
   * Call this at least every few seconds.
   * @returns the time after which the watch may have to end.
   * @throws ShiplogError `not-in-step` if it has to end now.
   */
  check(): number {
    const level = this.#level;
    this.#current.keepWithin(KEPT_BOUND_MS);
    if (level === 'any') return Infinity;
    const limitMs =
      this.#patienceMs + (typeof level === 'number' ? Math.max(level, KEPT_BOUND_MS / 2) : KEPT_BOUND_MS / 2);
    const leftMs = limitMs - this.#current.confirmation.sinceMs;
    if (leftMs > 0) return Math.max(leftMs, RECHECK_MS_MIN);
    if (this.#current.mayAnswer(level === 'step' ? 'current' : level)) return Infinity;
    throw this.#current.refusal();
  }

  get #level(): ReadLevel {
    return this.#asked.level ?? this.#current.defaultLevel;
  }
}
