/**
 * Probes `POST /redis` at each node URL, because a proxy may block that route. A real write can't serve as
 * the probe: a proxy's error does not say whether it was applied.
 */
import type { RouteState } from '../../client/gateway-client.ts';
import type { Clock } from '../../../env/time/clock.ts';

/** The probe is repeated after this time if a URL was blocked or unreachable. */
const RECHECK_MS = 10_000;
/** How long commands wait for the first probe before the gateway runs them itself. */
const WAIT_MS = 1_000;

export class RouteCheck {
  readonly #probe: () => Promise<readonly RouteState[]>;
  readonly #clock: Clock;
  /** Undefined until a probe has reached a node. */
  #isPassed: boolean | undefined;
  #dueMs = -Infinity;
  /** Resolves when the running probe ends, or after `WAIT_MS`. */
  #probing: Promise<void> | undefined;

  constructor(probe: () => Promise<readonly RouteState[]>, clock: Clock) {
    this.#probe = probe;
    this.#clock = clock;
  }

  /** Returns the last result, and starts a probe if one is due. It waits only if there is no result yet. */
  async isPassed(): Promise<boolean> {
    if (this.#clock.monotonicMs() >= this.#dueMs) this.#probing ??= this.#startProbe();
    if (this.#isPassed === undefined) await this.#probing;
    return this.#isPassed === true;
  }

  /** Discards the result, including that of a running probe. */
  forget(): void {
    this.#isPassed = this.#probing = undefined;
    this.#dueMs = -Infinity;
  }

  #startProbe(): Promise<void> {
    const { promise, resolve } = Promise.withResolvers<void>();
    const timer = this.#clock.setTimer(WAIT_MS, resolve);
    void this.#probe()
      .then((states) => this.#probing === promise && this.#note(states))
      .finally(() => {
        timer.cancel();
        resolve();
      });
    return promise;
  }

  #note(states: readonly RouteState[]): void {
    this.#probing = undefined;
    // This shows nothing, so the next command probes again.
    if (states.every((state) => state === 'unreachable')) return;
    // One blocked URL closes the route, because a retry could go to any node.
    this.#isPassed = !states.includes('closed');
    const isCertain = states.every((state) => state === 'open');
    this.#dueMs = isCertain ? Infinity : this.#clock.monotonicMs() + RECHECK_MS;
  }
}
