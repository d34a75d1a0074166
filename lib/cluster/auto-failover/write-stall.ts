/**
 * Notices that the primary can't acknowledge writes, because a holder is gone and the leader record still
 * names it. Clients then get an error that says why, instead of waiting for their timeouts.
 */
import { namesOf } from '../membership/member-list.ts';
import type { Clock } from '../../env/time/clock.ts';
import type { ReplicaFacts } from './holder-plan.ts';

/** A swap on a fast arbiter may take this long before writes are refused. */
const STALLED_AFTER_MS = 1_500;

export class WriteStall {
  readonly #clock: Clock;
  readonly #allowanceMs: () => number;
  #sinceMs: number | undefined;
  #reason: string | undefined;

  /** @param allowanceMs returns how much longer than usual writes may wait at the moment. */
  constructor(clock: Clock, allowanceMs: () => number) {
    this.#clock = clock;
    this.#allowanceMs = allowanceMs;
  }

  /** Says why writes are refused, or is undefined if they are taken. */
  get reason(): string | undefined {
    return this.#reason;
  }

  /** @param cause returns what keeps the primary from changing the leader record. */
  sample(replicas: readonly ReplicaFacts[], cause: () => string): void {
    const nowMs = this.#clock.monotonicMs();
    const gone = replicas.filter(({ isAwaited, isGone }) => isAwaited && isGone);
    this.#sinceMs = gone.length === 0 ? undefined : (this.#sinceMs ?? nowMs);
    this.#reason =
      this.#sinceMs === undefined || nowMs - this.#sinceMs < STALLED_AFTER_MS + this.#allowanceMs()
        ? undefined
        : `the primary can't go on without ${namesOf(gone)} until it has changed the arbiter's record, ` +
          `but ${cause()}`;
  }
}
