/**
 * Retries a forwarded write whose response was lost. Only writes with an idempotency key are retried, because
 * the primary never executes such a write twice.
 */
import { type ShiplogError, isShiplogError } from '../../base/errors.ts';
import { errorFromProblem } from '../../protocol/problem.ts';
import type { Position } from '../../protocol/position.ts';
import { type Clock, sleep } from '../../env/time/clock.ts';
import type { ForwardListener, ForwardedResponse, WriteRoute } from './forwarded-write.ts';

export interface RepeatedForwardOptions {
  readonly clock: Clock;
  /** After this monotonic time the retries stop, and the client is told that the outcome is unknown. */
  readonly deadlineMs: number;
  /** Returns the current route for writes. May throw. */
  readonly route: () => WriteRoute | Promise<WriteRoute>;
  readonly send: (primaryUrl: string, timeoutMs: number, listener: ForwardListener) => void;
  readonly listener: ForwardListener;
}

const PAUSE_MS = 100;

export class RepeatedForward implements ForwardListener {
  readonly #options: RepeatedForwardOptions;
  /**
   * The error of the first attempt that ended with an unknown outcome. If this field is set, the write may
   * have been executed, even if a later attempt is refused.
   */
  #unknownOutcome: ShiplogError | undefined;

  constructor(options: RepeatedForwardOptions) {
    this.#options = options;
  }

  onPut(position: Position): void {
    this.#options.listener.onPut(position);
  }

  onAnswer(answer: ForwardedResponse | 'local'): void {
    if (answer !== 'local' && answer.status >= 500) {
      const error = errorFromProblem(answer.status, answer.body);
      if (
        isShiplogError(error, 'outcome-unknown') ||
        (this.#unknownOutcome !== undefined && isRefusal(error))
      ) {
        return this.#repeat(error);
      }
    }
    this.#options.listener.onAnswer(answer);
  }

  onFailed(error: unknown): void {
    if (
      isShiplogError(error, 'outcome-unknown') ||
      (this.#unknownOutcome !== undefined && isRefusal(error))
    ) {
      this.#repeat(error);
    } else {
      this.#options.listener.onFailed(error);
    }
  }

  #repeat(error: ShiplogError): void {
    const unknownOutcome = (this.#unknownOutcome ??= error);
    void this.#sendAgain(unknownOutcome);
  }

  async #sendAgain(unknownOutcome: ShiplogError): Promise<void> {
    const { clock, deadlineMs, send, listener } = this.#options;
    for (;;) {
      await sleep(clock, PAUSE_MS);
      const next = await this.#route();
      const leftMs = deadlineMs - clock.monotonicMs();
      if (next?.kind === 'local') return listener.onAnswer('local');
      if (leftMs <= 0 || next === null) return listener.onFailed(unknownOutcome);
      if (next?.kind === 'forward') return send(next.primaryUrl, leftMs, this);
    }
  }

  /**
   * Returns where to send the write. The result is undefined if no primary is known yet, and null if this
   * node is stopping.
   */
  async #route(): Promise<WriteRoute | null | undefined> {
    try {
      return await this.#options.route();
    } catch (error) {
      return isShiplogError(error, 'stopping') ? null : undefined;
    }
  }
}

/**
 * Returns true if the error proves that this attempt wrote nothing. An earlier attempt of the same write may
 * still have been executed.
 */
function isRefusal(error: unknown): error is ShiplogError {
  return isShiplogError(error) && (error.status === 503 || error.status === 507);
}
