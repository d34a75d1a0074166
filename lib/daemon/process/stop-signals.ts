/**
 * Handles SIGINT and SIGTERM. The first signal requests a clean stop, and a second requests an immediate
 * exit.
 *
 * A signal right after the first is ignored, because one Ctrl-C can arrive twice. The terminal sends it to
 * the whole process group, and npm also forwards it to its child.
 */
import type { EventEmitter } from 'node:events';
import type { Clock } from '../../env/time/clock.ts';

export interface StopSignals {
  /** Resolves with the name of the first signal. */
  readonly stop: Promise<NodeJS.Signals>;
  /** Resolves when another signal arrives, one second or more after the first signal. */
  readonly stopNow: Promise<NodeJS.Signals>;
}

const ECHO_MS = 1_000;

/** @param others are further signals that request a stop. */
export function takeStopSignals(
  process: Pick<EventEmitter, 'on'>,
  clock: Clock,
  others: readonly NodeJS.Signals[] = [],
): StopSignals {
  const requests = new StopRequests(clock);
  for (const name of ['SIGINT', 'SIGTERM', ...others] as const) process.on(name, () => requests.take(name));
  return requests;
}

/** Tracks stop signals. A signal that arrives right after the first is ignored as a duplicate. */
export class StopRequests implements StopSignals {
  readonly #clock: Clock;
  readonly #stop = Promise.withResolvers<NodeJS.Signals>();
  readonly #stopNow = Promise.withResolvers<NodeJS.Signals>();
  #firstAtMs: number | undefined;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  get stop(): Promise<NodeJS.Signals> {
    return this.#stop.promise;
  }

  get stopNow(): Promise<NodeJS.Signals> {
    return this.#stopNow.promise;
  }

  take(signal: NodeJS.Signals): void {
    if (this.#firstAtMs === undefined) {
      this.#firstAtMs = this.#clock.monotonicMs();
      this.#stop.resolve(signal);
    } else if (this.#clock.monotonicMs() - this.#firstAtMs >= ECHO_MS) {
      this.#stopNow.resolve(signal);
    }
  }
}
