/**
 * A write with an idempotency key on its way to the primary: where its answer gets lost, it is sent again, as
 * its client would do. It happens once all the same.
 */
import { type ShiplogError, isShiplogError } from '../../base/errors.ts';
import { errorFromProblem } from '../../protocol/problem.ts';
import type { Position } from '../../protocol/position.ts';
import { type Clock, sleep } from '../../env/time/clock.ts';
import type { ForwardListener, ForwardedResponse, WriteRoute } from './forwarded-write.ts';

export interface RepeatedForwardOptions {
  readonly clock: Clock;
  /** From then on, the client hears that nothing is known. */
  readonly deadlineMs: number;
  /** Where writes go by now. May throw. */
  readonly route: () => WriteRoute | Promise<WriteRoute>;
  readonly send: (primaryUrl: string, timeoutMs: number, listener: ForwardListener) => void;
  readonly listener: ForwardListener;
}

const PAUSE_MS = 100;

export class RepeatedForward implements ForwardListener {
  readonly #options: RepeatedForwardOptions;
  /**
   * Why it is not known what became of an earlier attempt: that may have been carried out, whatever a later
   * one says.
   */
  #doubt: ShiplogError | undefined;

  constructor(options: RepeatedForwardOptions) {
    this.#options = options;
  }

  onPut(position: Position): void {
    this.#options.listener.onPut(position);
  }

  onAnswer(answer: ForwardedResponse | 'local'): void {
    if (answer !== 'local' && answer.status >= 500) {
      const error = errorFromProblem(answer.status, answer.body);
      if (isShiplogError(error, 'outcome-unknown') || (this.#doubt !== undefined && isRefusal(error))) {
        return this.#repeat(error);
      }
    }
    this.#options.listener.onAnswer(answer);
  }

  onFailed(error: unknown): void {
    if (isShiplogError(error, 'outcome-unknown') || (this.#doubt !== undefined && isRefusal(error))) {
      this.#repeat(error);
    } else {
      this.#options.listener.onFailed(error);
    }
  }

  #repeat(error: ShiplogError): void {
    const doubt = (this.#doubt ??= error);
    void this.#sendAgain(doubt);
  }

  async #sendAgain(doubt: ShiplogError): Promise<void> {
    const { clock, deadlineMs, send, listener } = this.#options;
    for (;;) {
      await sleep(clock, PAUSE_MS);
      const next = await this.#route();
      const leftMs = deadlineMs - clock.monotonicMs();
      if (next?.kind === 'local') return listener.onAnswer('local');
      if (leftMs <= 0 || next === null) return listener.onFailed(doubt);
      if (next?.kind === 'forward') return send(next.primaryUrl, leftMs, this);
    }
  }

  /** Undefined while nobody knows; null where this node won't hear of it any more. */
  async #route(): Promise<WriteRoute | null | undefined> {
    try {
      return await this.#options.route();
    } catch (error) {
      return isShiplogError(error, 'stopping') ? null : undefined;
    }
  }
}

/** It says that nothing was written, which is true of the last attempt alone. */
function isRefusal(error: unknown): error is ShiplogError {
  return isShiplogError(error) && (error.status === 503 || error.status === 507);
}
