/**
 * Tries now and then whether the arbiter takes a write of this node. A store that is full, or whose
 * permissions have changed, goes on serving reads, and would show its fault only in a failover.
 */
import { messageOf } from '../../base/errors.ts';
import type { Environment } from '../../env/environment.ts';
import { TICK_MS } from '../../env/time/ticks.ts';
import type { Check } from '../../protocol/check-document.ts';
import { LastProbe } from '../../protocol/last-probe.ts';
import { LastingFailure } from '../../protocol/lasting-failure.ts';
import type { ArbiterCalls } from '../record/arbiter-calls.ts';
import { CALL_TIMEOUT_MS } from '../record/call-arbiter.ts';
import type { ProbeEntry } from '../record/probe-entry.ts';
import { describeReading, hasVersion } from '../record/reading.ts';
import type { LeaderRecordRegister } from '../record/leader-record-register.ts';
import { objectionWindowMs } from './proof/challenger.ts';

const NAME = 'arbiter';
const INTERVAL_MS = 25_000;
/** Some stores take one write a second for a key. A retry waits longer than that, and a random time more. */
const RETRY_MS = 1_200;
/** The check fails after this many errors in a row. */
const ERROR_COUNT_MIN = 3;
const FAILED_INTERVAL_MS = 5_000;

export interface ArbiterCheckDependencies {
  readonly environment: Pick<Environment, 'clock' | 'random'>;
  readonly register: Pick<LeaderRecordRegister, 'reading'>;
  readonly probe: Pick<ProbeEntry, 'rewrite'>;
  readonly calls: Pick<ArbiterCalls, 'allowanceMs'>;
}

export class ArbiterCheck {
  readonly #dependencies: ArbiterCheckDependencies;
  readonly #reads: LastingFailure;
  readonly #writes: LastProbe;
  #errorCount = 0;
  #passedMs = Number.NEGATIVE_INFINITY;
  #writeFailure: string | undefined;

  constructor(dependencies: ArbiterCheckDependencies) {
    const { environment, register } = dependencies;
    const { clock } = environment;
    this.#dependencies = dependencies;
    this.#writes = new LastProbe({ name: NAME, clock, validMs: 3 * INTERVAL_MS });
    this.#reads = new LastingFailure({
      name: NAME,
      clock,
      failure: () =>
        hasVersion(register.reading)
          ? undefined
          : {
              cause: describeReading(register.reading),
              remedy: "repair the arbiter, or this node's access to it",
            },
    });
  }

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
    const { environment, register, probe, calls } = this.#dependencies;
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

  #pass(): number {
    this.#errorCount = 0;
    this.#passedMs = this.#dependencies.environment.clock.monotonicMs();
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
