import { type Check, type CheckFailure, triedCheck } from './check-document.ts';

/** A switchover, a failover or a restart is over within this time. */
const LASTING_MS = 15_000;

export interface LastingFailureOptions {
  readonly name: string;
  readonly clock: { monotonicMs(): number };
  /** Returns what is wrong at this moment. */
  readonly failure: () => CheckFailure | undefined;
}

/** A check that is `unknown` during a short disturbance, and fails only once the disturbance lasts. */
export class LastingFailure {
  readonly #options: LastingFailureOptions;
  #sinceMs: number | undefined;

  constructor(options: LastingFailureOptions) {
    this.#options = options;
  }

  /** Returns the check. Call this about once a second, so that it sees a disturbance begin and end. */
  sample(): Check {
    const { name, clock, failure } = this.#options;
    const check = triedCheck(name, failure());
    if (check.verdict === 'ok') {
      this.#sinceMs = undefined;
      return check;
    }
    const nowMs = clock.monotonicMs();
    this.#sinceMs ??= nowMs;
    return nowMs - this.#sinceMs < LASTING_MS ? { ...check, verdict: 'unknown', remedy: null } : check;
  }
}
