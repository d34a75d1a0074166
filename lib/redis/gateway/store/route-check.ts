/**
 * Probes `POST /redis` at each node URL, because a proxy may block that route. A real write can't serve as
 * the probe: a proxy's error does not say whether it was applied.
 */
import { ShiplogError } from '../../../base/errors.ts';
import { oldReleaseMessage } from '../../../protocol/old-release.ts';
import type { NodeState, RouteState } from '../../client/gateway-client.ts';
import type { Clock } from '../../../env/time/clock.ts';

/** The probe is repeated after this time unless each URL was open. */
const RECHECK_MS = 10_000;
/** How long commands wait for the first probe before the gateway runs them itself. */
const WAIT_MS = 1_000;

/** @throws ShiplogError `outdated-member` if a probe has found a node of a release before 2.0.0. */
export function refuseOutdated(states: readonly (NodeState | RouteState)[]): void {
  if (states.includes('outdated')) {
    throw new ShiplogError('outdated-member', oldReleaseMessage('a node of this cluster'));
  }
}

export class RouteCheck {
  readonly #probe: () => Promise<readonly RouteState[]>;
  readonly #clock: Clock;
  /** Undefined until a probe has reached a node. */
  #states: readonly RouteState[] | undefined;
  #dueMs = -Infinity;
  /** Resolves when the running probe ends, or after `WAIT_MS`. */
  #probing: Promise<void> | undefined;

  constructor(probe: () => Promise<readonly RouteState[]>, clock: Clock) {
    this.#probe = probe;
    this.#clock = clock;
  }

  /**
   * Returns the last result, and starts a probe if one is due. It waits only if there is no result yet.
   * @throws the error of `refuseOutdated`.
   */
  async isPassed(): Promise<boolean> {
    if (this.#clock.monotonicMs() >= this.#dueMs) this.#probing ??= this.#startProbe();
    if (this.#states === undefined) await this.#probing;
    if (this.#states === undefined) return false;
    refuseOutdated(this.#states);
    // One blocked URL closes the route, because a retry could go to any node.
    return !this.#states.includes('closed');
  }

  /** Discards the result, including that of a running probe. */
  forget(): void {
    this.#states = this.#probing = undefined;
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
    this.#states = states;
    const isCertain = states.every((state) => state === 'open');
    this.#dueMs = isCertain ? Infinity : this.#clock.monotonicMs() + RECHECK_MS;
  }
}
