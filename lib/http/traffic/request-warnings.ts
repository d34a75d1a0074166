import type { Logger } from '../../env/observe/logger.ts';
import type { Clock } from '../../env/time/clock.ts';

const INTERVAL_MS = 60_000;

/** Logs the warnings that clients get in the header `Shiplog-Warning`, at most one a minute for each route. */
export class RequestWarnings {
  readonly #clock: Clock;
  readonly #logger: Logger;
  readonly #loggedMs = new Map<string, number>();

  constructor(clock: Clock, logger: Logger) {
    this.#clock = clock;
    this.#logger = logger;
  }

  log(route: string, warning: string, token: string | undefined, client: string | null | undefined): void {
    const nowMs = this.#clock.monotonicMs();
    if (nowMs - (this.#loggedMs.get(route) ?? -Infinity) < INTERVAL_MS) return;
    this.#loggedMs.set(route, nowMs);
    this.#logger.warn('a request may not do what its client expects', { route, warning, token, client });
  }
}
