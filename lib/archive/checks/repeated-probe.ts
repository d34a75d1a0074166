/** Runs one probe of the archive periodically, and reports its latest result as a health check. */
import { messageOf } from '../../base/errors.ts';
import { LogOnce } from '../../env/observe/log-once.ts';
import type { Logger } from '../../env/observe/logger.ts';
import { backoffMs } from '../../env/time/backoff.ts';
import type { Clock } from '../../env/time/clock.ts';
import type { Check, CheckFailure } from '../../protocol/check-document.ts';
import { LastProbe } from '../../protocol/last-probe.ts';

/** A probe is repeated after this many of the archive's intervals, but within the bounds below. */
const INTERVALS_PER_PERIOD = 60;
const PERIOD_MS_MIN = 10_000;
const PERIOD_MS_MAX = 3_600_000;
const BACKOFF = { firstMs: 1_000, maxMs: 60_000 };
/**
 * A store may fail now and then, so the health check fails only after this many consecutive failed probes.
 */
const FAILURE_COUNT_MIN = 3;
/** A success proves nothing once the next probe is this much overdue. */
const OVERDUE_MS_MAX = 300_000;

const STORE_REMEDY =
  "make sure that this node reaches the archive's store, and may write, read, list and delete there";

export interface ProbeResult {
  readonly failure?: CheckFailure | undefined;
  /** The time until the next probe, if this one has passed. */
  readonly pauseMs: number;
}

export interface RepeatedProbeOptions {
  readonly name: string;
  readonly clock: Clock;
  readonly logger: Logger;
  /** The longest pause that a result may ask for. */
  readonly pauseMsMax: number;
  readonly signal: AbortSignal;
}

export function probePeriodMs(intervalMs: number): number {
  return Math.min(Math.max(INTERVALS_PER_PERIOD * intervalMs, PERIOD_MS_MIN), PERIOD_MS_MAX);
}

export class RepeatedProbe {
  readonly #last: LastProbe;
  readonly #clock: Clock;
  readonly #signal: AbortSignal;
  readonly #failureLog: LogOnce;
  #failureCount = 0;
  #dueMs = 0;
  #isRunning = false;

  constructor({ name, clock, logger, pauseMsMax, signal }: RepeatedProbeOptions) {
    this.#last = new LastProbe({ name, clock, validMs: pauseMsMax + OVERDUE_MS_MAX });
    this.#clock = clock;
    this.#signal = signal;
    this.#failureLog = new LogOnce(logger, `the probe for ${name} fails`);
  }

  check(): Check {
    return this.#last.check;
  }

  /** Makes the next probe due at once. */
  hurry(): void {
    this.#dueMs = 0;
  }

  /** An error that `probe` throws counts as a failure of the store. A probe without a result is repeated. */
  startIfDue(probe: () => Promise<ProbeResult | undefined>): void {
    if (this.#isRunning || this.#clock.monotonicMs() < this.#dueMs) return;
    this.#isRunning = true;
    this.#dueMs = Infinity;
    void probe().then(
      (result) => this.#note(result),
      (error: unknown) =>
        this.#note({ failure: { cause: messageOf(error), remedy: STORE_REMEDY }, pauseMs: 0 }),
    );
  }

  #note(result: ProbeResult | undefined): void {
    if (this.#signal.aborted) return;
    this.#isRunning = false;
    if (result === undefined) return this.hurry();
    const { failure, pauseMs } = result;
    const endedMs = this.#clock.monotonicMs();
    const retryMs = backoffMs(BACKOFF, this.#failureCount);
    this.#dueMs = Math.min(this.#dueMs, endedMs + (failure === undefined ? pauseMs : retryMs));
    this.#failureCount = failure === undefined ? 0 : this.#failureCount + 1;
    if (failure === undefined) {
      this.#failureLog.end();
      this.#last.pass();
    } else if (this.#failureCount >= FAILURE_COUNT_MIN) {
      this.#failureLog.note(failure.cause);
      this.#last.fail(failure);
    }
  }
}
