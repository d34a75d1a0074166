import { type Check, type CheckFailure, triedCheck, untriedCheck } from './check-document.ts';

export interface LastProbeOptions {
  readonly name: string;
  readonly clock: { monotonicMs(): number };
  /** How long a successful probe stays valid. A failure stands until the next probe. */
  readonly validMs: number;
}

/** Keeps the outcome of a check that is tried now and then. */
export class LastProbe {
  readonly #options: LastProbeOptions;
  #last: { readonly atMs: number; readonly failure: CheckFailure | undefined } | undefined;

  constructor(options: LastProbeOptions) {
    this.#options = options;
  }

  pass(): void {
    this.#last = { atMs: this.#options.clock.monotonicMs(), failure: undefined };
  }

  fail(failure: CheckFailure): void {
    this.#last = { atMs: this.#options.clock.monotonicMs(), failure };
  }

  get check(): Check {
    const { name, clock, validMs } = this.#options;
    if (this.#last === undefined) return untriedCheck(name);
    const ageMs = clock.monotonicMs() - this.#last.atMs;
    const check = triedCheck(name, this.#last.failure, ageMs);
    return check.verdict === 'ok' && ageMs > validMs
      ? { ...check, verdict: 'unknown', cause: 'its last probe is too old' }
      : check;
  }
}
