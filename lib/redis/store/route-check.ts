/**
 * Probes whether `POST /redis` is reachable through each of the gateway's URLs. Trying it with a real write
 * would be unsafe, because a proxy's error page or 502 would leave the write's outcome unknown.
 */
import type { RouteState } from '../../client/gateway-client.ts';
import type { Clock } from '../../env/time/clock.ts';

/** Unless `POST /redis` was reachable through every node URL, the gateway probes again after this time. */
const RECHECK_MS = 10_000;
/**
 * Commands wait this long for the first check of whether the primary is reachable at `POST /redis`. If the
 * check takes longer, the gateway evaluates the commands itself.
 */
const WAIT_MS = 1_000;

export class RouteCheck {
  readonly #probe: () => Promise<readonly RouteState[]>;
  readonly #clock: Clock;
  /** Whether `POST /redis` is usable. Undefined until a probe has reached a node. */
  #isPassed: boolean | undefined;
  #dueMs = -Infinity;
  /** Resolves when the running probe has ended, or has taken too long to wait for. */
  #probing: Promise<void> | undefined;

  constructor(probe: () => Promise<readonly RouteState[]>, clock: Clock) {
    this.#probe = probe;
    this.#clock = clock;
  }

  /**
   * Returns true if `POST /redis` is usable. It starts a probe if one is due, and uses the last result
   * meanwhile.
   */
  async isPassed(): Promise<boolean> {
    if (this.#clock.monotonicMs() >= this.#dueMs) this.#probing ??= this.#startProbe();
    if (this.#isPassed === undefined) await this.#probing;
    return this.#isPassed === true;
  }

  /** Discards the cached result, and ignores the result of any probe that is still running. */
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
    // If no node was reachable, it is still unknown whether `POST /redis` works. Cache no result, so that the
    // next command probes again.
    if (states.every((state) => state === 'unreachable')) return;
    // A retry may go to any URL, so `POST /redis` is unusable if even one URL blocks it.
    this.#isPassed = !states.includes('closed');
    const isCertain = states.every((state) => state === 'open');
    this.#dueMs = isCertain ? Infinity : this.#clock.monotonicMs() + RECHECK_MS;
  }
}
