/**
 * Probes whether `POST /redis` is reachable through each of the gateway's URLs. Trying it with a real write
 * would be unsafe, because a proxy's error page or 502 would leave the write's outcome unknown.
 */
import type { RouteState } from '../../client/gateway-client.ts';
import type { Clock } from '../../env/time/clock.ts';

/**
 * The gateway tests whether `POST /redis` works at each node's URL. If a URL blocks the request or is
 * unreachable, the gateway repeats the test after this time.
 */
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
  /**
   * Set while the gateway tests whether it can reach the nodes at `POST /redis`. Resolves when the test ends,
   * or after `WAIT_MS` at the latest.
   */
  #probing: Promise<void> | undefined;

  constructor(probe: () => Promise<readonly RouteState[]>, clock: Clock) {
    this.#probe = probe;
    this.#clock = clock;
  }

  /**
   * Returns true if the last test showed that the gateway can send commands to the nodes at `POST /redis`. If
   * a new test is due, it starts in the background. The call waits for it only if there is no earlier result.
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
    // A proxy in front of a node may block `POST /redis`. The gateway then avoids this route on all nodes,
    // because a retry could go to any of them.
    this.#isPassed = !states.includes('closed');
    const isCertain = states.every((state) => state === 'open');
    this.#dueMs = isCertain ? Infinity : this.#clock.monotonicMs() + RECHECK_MS;
  }
}
