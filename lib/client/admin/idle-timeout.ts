import type { Clock } from '../../env/time/clock.ts';
import { IdleTimer } from '../../env/time/idle-timer.ts';

/**
 * An `IdleTimer` with a signal: it aborts a request that makes no progress for too long, whatever its total
 * duration.
 */
export class IdleTimeout extends IdleTimer {
  readonly signal: AbortSignal;

  constructor(clock: Clock) {
    const controller = new AbortController();
    super(clock, (timeoutMs) => controller.abort(new Error(`nothing happened for ${timeoutMs} ms`)));
    this.signal = controller.signal;
  }
}
