/**
 * Reads that agree on all nodes in step: see cluster/step/step-lease. They stay local. Only what others may
 * not show yet is waited for.
 */
import { ShiplogError, expectedError } from '../../base/errors.ts';
import { type ByteRange, textOf } from '../../protocol/operation-codec.ts';
import { keepsStep } from '../../write/acknowledgements.ts';
import { deadlineAfter, sleep } from '../../env/time/clock.ts';
import { LEASE_MS } from './step-lease.ts';
import type { StepDoubt } from '../../protocol/status-document.ts';
import type { StepReadsApi } from './step-reads-api.ts';
import type { NodeCore } from '../../node/node-core.ts';

const SHOWN_MS_MAX = 1.1 * LEASE_MS;
const LOOK_MS = 10;

export class StepReads implements StepReadsApi {
  readonly #core: NodeCore;

  constructor(core: NodeCore) {
    this.#core = core;
  }

  get doubt(): StepDoubt | undefined {
    const core = this.#core;
    if (!keepsStep(core.live) || core.isInStep) return undefined;
    return core.state === 'primary' ? 'alone' : 'behind';
  }

  get isSure(): boolean {
    return keepsStep(this.#core.live) && this.#core.isInStep;
  }

  async untilSure(waitMs: number, signal?: AbortSignal): Promise<void> {
    const { live, options } = this.#core;
    if (!keepsStep(live)) {
      throw new ShiplogError(
        'bad-request',
        'read=step needs ackDefault or ackMinimum "step" on all nodes: none is in step otherwise',
      );
    }
    const { clock } = options.environment;
    for (const endMs = clock.monotonicMs() + waitMs; !this.isSure;) {
      const leftMs = endMs - clock.monotonicMs();
      if (leftMs <= 0) throw this.notSure();
      await sleep(clock, Math.min(LOOK_MS, leftMs), signal);
    }
  }

  notSure(): ShiplogError {
    const why =
      this.doubt === 'alone'
        ? 'hears of no replica: another one may be the primary by now'
        : 'is not in step: it may be behind';
    return expectedError('not-in-step', `${this.#core.options.name} ${why}`);
  }

  untilEverywhere(lsn: number | undefined, key: string | ByteRange): Promise<void> | undefined {
    const { minAppliedLsn } = this.#core;
    if (lsn !== undefined && lsn <= minAppliedLsn) return undefined;
    const { engine } = this.#core;
    if (engine === undefined || engine.visibleLsn <= minAppliedLsn) return undefined;
    const restsOnLsn = lsn ?? engine.table.lastLsnOf(typeof key === 'string' ? key : textOf(key));
    return restsOnLsn <= minAppliedLsn || !this.#core.isInStep
      ? undefined
      : this.#shownEverywhere(restsOnLsn);
  }

  async #shownEverywhere(lsn: number): Promise<void> {
    const core = this.#core;
    const deadline = deadlineAfter(
      core.options.environment.clock,
      SHOWN_MS_MAX,
      () => new Error('nobody is in step by then who was'),
    );
    try {
      while (lsn > core.minAppliedLsn && core.isInStep) await core.everywhere.next(deadline.signal);
    } catch {
      // Who has said nothing for so long does not count any more.
    } finally {
      deadline.cancel();
    }
  }
}
