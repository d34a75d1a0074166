/** Logs slow calls, and keeps the latest. One stall makes thousands of calls slow, so the rate is bounded. */
import { LIMITS } from '../../base/limits.ts';
import type { SlowCall } from '../../protocol/traffic-document.ts';
import { loggedKey } from '../../env/observe/logged-key.ts';
import type { Logger } from '../../env/observe/logger.ts';
import type { Clock } from '../../env/time/clock.ts';

const KEPT_MAX = 50;
const PERIOD_MS = 10_000;
const LINES_PER_PERIOD = 5;

export class SlowCalls {
  thresholdMs: number = LIMITS.slowCallMs;
  /** The number of slow calls since the start, logged or not. */
  count = 0;
  /** The latest calls that were logged, newest first. */
  latest: readonly SlowCall[] = [];
  readonly #clock: Clock;
  readonly #logger: Logger;
  #period: { lineCount: number; slowestMs: number; readonly endsMs: number } | undefined;
  #skippedCount = 0;

  constructor(clock: Clock, logger: Logger) {
    this.#clock = clock;
    this.#logger = logger;
  }

  /** Counts a slow call. Returns true if the caller should describe it to `log`. */
  admit(durationMs: number): boolean {
    const nowMs = this.#clock.monotonicMs();
    this.count += 1;
    if (this.#period === undefined || nowMs >= this.#period.endsMs) {
      this.#period = { lineCount: 0, slowestMs: 0, endsMs: nowMs + PERIOD_MS };
    }
    // A call that is twice as slow as the logged ones always gets a line, so small delays can't hide a large one.
    if (this.#period.lineCount >= LINES_PER_PERIOD && durationMs < 2 * this.#period.slowestMs) {
      this.#skippedCount += 1;
      return false;
    }
    this.#period.lineCount += 1;
    this.#period.slowestMs = Math.max(this.#period.slowestMs, durationMs);
    return true;
  }

  log(slow: Omit<SlowCall, 'time'>): void {
    const time = new Date(this.#clock.wallMs()).toISOString();
    this.latest = [{ time, ...slow }, ...this.latest].slice(0, KEPT_MAX);
    const { address, phases, ...fields } = slow;
    const skipped = this.#skippedCount > 0 && { skippedBefore: this.#skippedCount };
    this.#skippedCount = 0;
    this.#logger.info('a call was slow', {
      ...fields,
      key: fields.key && loggedKey(fields.key),
      client: address,
      ...phases,
      ...skipped,
    });
  }
}
