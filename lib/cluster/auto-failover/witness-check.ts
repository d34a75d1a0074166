/** Passes on the failed checks of a witness. It is no member, so `shiplog status` does not ask it. */
import { messageOf } from '../../base/errors.ts';
import type { Check, CheckSource } from '../../protocol/check-document.ts';
import { LastProbe } from '../../protocol/last-probe.ts';
import { Component } from '../component.ts';
import { IDLE_INTERVAL_MS } from '../record/leader-record-register.ts';
import type { FailoverState } from './failover-state.ts';

const INTERVAL_MS = 25_000;

export class WitnessCheck extends Component<FailoverState> implements CheckSource {
  readonly #lastProbe = new LastProbe({
    name: 'witness',
    clock: this.shared.clock,
    validMs: 3 * INTERVAL_MS,
  });
  /** This is false if the arbiter is no witness, or does not show its checks to this node. */
  #isVisible = this.shared.arbiter.failedChecks !== undefined;

  checks(): readonly Check[] {
    return this.#isVisible ? [this.#lastProbe.check] : [];
  }

  /** Returns the time until the next call is due. */
  async ask(): Promise<number> {
    const { arbiter, calls, logger } = this.shared;
    if (arbiter.failedChecks === undefined) return Number.POSITIVE_INFINITY;
    try {
      const failures = await calls.run(arbiter.failedChecks);
      this.#isVisible = failures !== undefined;
      const first = failures?.[0];
      if (first === undefined) {
        this.#lastProbe.pass();
      } else {
        this.#lastProbe.fail({
          cause: `on the witness, ${first.cause}`,
          remedy: `on the witness, ${first.remedy}`,
        });
      }
      return INTERVAL_MS;
    } catch (error) {
      // The check `arbiter` reports a witness that is down.
      logger.debug('the witness has not told its checks', { reason: messageOf(error) });
      return IDLE_INTERVAL_MS;
    }
  }
}
