/**
 * Tries now and then whether the arbiter takes a write of this node. A store that is full, or whose
 * permissions have changed, goes on serving reads, and would show its fault only in a failover.
 */
import { messageOf } from '../../base/errors.ts';
import { TICK_MS } from '../../env/time/ticks.ts';
import type { Check, CheckFailure } from '../../protocol/check-document.ts';
import { LastProbe } from '../../protocol/last-probe.ts';
import { LastingFailure } from '../../protocol/lasting-failure.ts';
import { Component } from '../component.ts';
import { CALL_TIMEOUT_MS } from '../record/call-arbiter.ts';
import { describeReading, hasVersion } from '../record/reading.ts';
import type { FailoverState } from './failover-state.ts';
import { objectionWindowMs } from './proof/challenger.ts';

const NAME = 'arbiter';
const INTERVAL_MS = 25_000;
/** Some stores take one write a second for a key. A retry waits longer than that, and a random time more. */
const RETRY_MS = 1_200;
/** The check fails after this many errors in a row. */
const ERROR_COUNT_MIN = 3;
const FAILED_INTERVAL_MS = 5_000;

export class ArbiterCheck extends Component<FailoverState> {
  readonly #reads = new LastingFailure({
    name: NAME,
    clock: this.shared.clock,
    failure: () => this.#readFailure(),
  });
  readonly #writes = new LastProbe({ name: NAME, clock: this.shared.clock, validMs: 3 * INTERVAL_MS });
  #errorCount = 0;
  #passedMs = Number.NEGATIVE_INFINITY;
  #writeFailure: string | undefined;

  /** Says why the arbiter refuses this node's writes, or is undefined if it took the last one. */
  get writeFailure(): string | undefined {
    return this.#writeFailure;
  }

  /** The monotonic time at which the arbiter last accepted a probe write. */
  get passedMs(): number {
    return this.#passedMs;
  }

  sample(): Check {
    const reads = this.#reads.sample();
    return reads.verdict === 'ok' ? this.#writes.check : reads;
  }

  /** Returns the time until the next probe is due. */
  async tryWrite(): Promise<number> {
    const { environment, register, probe, calls } = this.shared;
    if (!hasVersion(register.reading)) {
      this.#errorCount = 0;
      return TICK_MS;
    }
    // The register verifies the arbiter before its first read. Those writes count as the first probe.
    if (this.#writes.check.ageMs === null) return this.#pass();
    try {
      if (await probe.rewrite(objectionWindowMs(CALL_TIMEOUT_MS + calls.allowanceMs))) return this.#pass();
    } catch (error) {
      this.#errorCount += 1;
      if (this.#errorCount >= ERROR_COUNT_MIN) return this.#fail(messageOf(error));
    }
    return RETRY_MS * (1 + environment.random.uniform());
  }

  #readFailure(): CheckFailure | undefined {
    const { reading } = this.shared.register;
    if (hasVersion(reading)) return undefined;
    return { cause: describeReading(reading), remedy: "repair the arbiter, or this node's access to it" };
  }

  #pass(): number {
    this.#errorCount = 0;
    this.#passedMs = this.shared.clock.monotonicMs();
    this.#writeFailure = undefined;
    this.#writes.pass();
    return INTERVAL_MS;
  }

  #fail(reason: string): number {
    this.#writeFailure = reason;
    this.#writes.fail({
      cause: `the arbiter answers reads, but stores nothing: ${reason}`,
      remedy: 'make room in the arbiter, or let this node write the record and its .probe entry',
    });
    return FAILED_INTERVAL_MS;
  }
}
