import type { Clock } from '../../env/time/clock.ts';
import { IdleTimer } from '../../env/time/idle-timer.ts';

/**
 * An `IdleTimer` with an abort signal. The signal aborts when a request has made no progress for too long.
 * The request's total duration is not limited.
 */
export class IdleTimeout extends IdleTimer {
  readonly signal: AbortSignal;

  constructor(clock: Clock) {
    const controller = new AbortController();
    super(clock, (timeoutMs) => controller.abort(new Error(`nothing happened for ${timeoutMs} ms`)));
    this.signal = controller.signal;
  }
}
