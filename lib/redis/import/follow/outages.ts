import { messageOf } from '../../../base/errors.ts';
import { type Clock, sleep } from '../../../env/time/clock.ts';

const RETRY_MS = 250;
/** The site is down during the last step, so the operator has to learn soon that it can't end. */
const LAST_STEP_MS_MAX = 60_000;
const WARNING_INTERVAL_MS = 30_000;

/** Decides how long a live import retries: not at its start, without end while it follows, and briefly in its last step. */
export class Outages {
  readonly #clock: Clock;
  readonly #warn: (text: string) => void;
  #retriesUntilMs = -Infinity;
  #warnedAtMs = -Infinity;
  #hasBegunLastStep = false;

  constructor(clock: Clock, warn: (text: string) => void) {
    this.#clock = clock;
    this.#warn = warn;
  }

  beginFollowing(): void {
    if (this.#retriesUntilMs === -Infinity) this.#retriesUntilMs = Infinity;
  }

  beginLastStep(): void {
    this.#hasBegunLastStep = true;
  }

  async retrying<Result>(
    attempt: () => Promise<Result>,
    isTransient: (error: unknown) => boolean,
  ): Promise<Result> {
    for (;;) {
      try {
        return await attempt();
      } catch (error) {
        const nowMs = this.#clock.monotonicMs();
        if (this.#hasBegunLastStep) {
          this.#retriesUntilMs = Math.min(this.#retriesUntilMs, nowMs + LAST_STEP_MS_MAX);
        }
        if (!isTransient(error) || nowMs > this.#retriesUntilMs) throw error;
        if (nowMs - this.#warnedAtMs >= WARNING_INTERVAL_MS) {
          this.#warnedAtMs = nowMs;
          this.#warn(`${messageOf(error)}; trying again`);
        }
        await sleep(this.#clock, RETRY_MS);
      }
    }
  }
}
