/** Passes on the failed checks of a witness. It is no member, so `shiplog status` does not ask it. */
import { messageOf } from '../../base/errors.ts';
import type { Logger } from '../../env/observe/logger.ts';
import type { Check, CheckSource } from '../../protocol/check-document.ts';
import { LastProbe } from '../../protocol/last-probe.ts';
import { IDLE_INTERVAL_MS, type LeaderRecordRegisterOptions } from '../record/leader-record-register.ts';

const INTERVAL_MS = 25_000;

export interface WitnessCheckDependencies extends Pick<
  LeaderRecordRegisterOptions,
  'arbiter' | 'environment' | 'calls'
> {
  readonly logger: Logger;
}

export class WitnessCheck implements CheckSource {
  readonly #dependencies: WitnessCheckDependencies;
  readonly #lastProbe: LastProbe;
  /** This is false if the arbiter is no witness, or does not show its checks to this node. */
  #isVisible: boolean;

  constructor(dependencies: WitnessCheckDependencies) {
    this.#dependencies = dependencies;
    this.#lastProbe = new LastProbe({
      name: 'witness',
      clock: dependencies.environment.clock,
      validMs: 3 * INTERVAL_MS,
    });
    this.#isVisible = dependencies.arbiter.failedChecks !== undefined;
  }

  checks(): readonly Check[] {
    return this.#isVisible ? [this.#lastProbe.check] : [];
  }

  /** Returns the time until the next call is due. */
  async ask(): Promise<number> {
    const { arbiter, calls, logger } = this.#dependencies;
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
