/**
 * A gateway sends Redis commands to the nodes at `POST /redis`, but a proxy in between may block that path.
 * This module tests each node URL with a harmless request. A real write can't serve as the test, because a
 * proxy's error, such as a 502, does not say whether the write was applied.
 */
import type { RouteState } from '../../client/gateway-client.ts';
import type { Clock } from '../../../env/time/clock.ts';

/**
 * The gateway tests whether `POST /redis` works at each node's URL. If a URL blocks the request or is
 * unreachable, the gateway repeats the test after this time.
 */
const RECHECK_MS = 10_000;
/**
 * Before the gateway forwards commands to the primary, it tests the HTTP endpoint `POST /redis`, which a
 * proxy might block. Commands wait at most this long for the first test's result. After that, the gateway
 * runs them itself.
 */
const WAIT_MS = 1_000;

export class RouteCheck {
  readonly #probe: () => Promise<readonly RouteState[]>;
  readonly #clock: Clock;
  /**
   * Whether the gateway can send Redis commands to the nodes at `POST /redis`, which a proxy may block.
   * Undefined until a test request has reached a node.
   */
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

  /**
   * Forgets whether `POST /redis` is reachable, so that the next `isPassed` call tests it again. The result
   * of a test that is still running will be ignored.
   */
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
    // The probe tests whether the nodes accept forwarded Redis commands (`POST /redis`). If it reached no
    // node, it has shown nothing. Cache no result, so that the next command probes again.
    if (states.every((state) => state === 'unreachable')) return;
    // A proxy in front of a node may block `POST /redis`. The gateway then avoids this route on all nodes,
    // because a retry could go to any of them.
    this.#isPassed = !states.includes('closed');
    const isCertain = states.every((state) => state === 'open');
    this.#dueMs = isCertain ? Infinity : this.#clock.monotonicMs() + RECHECK_MS;
  }
}
