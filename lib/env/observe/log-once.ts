import { messageOf } from '../../base/errors.ts';
import type { LogFields, Logger } from './logger.ts';

/** Logs the failures of a repeated action. Skips a failure if the previous attempt failed in the same way. */
export class LogOnce {
  readonly #logger: Logger;
  readonly #message: string;
  #kind: string | undefined;
  #reason: string | undefined;

  constructor(logger: Logger, message: string) {
    this.#logger = logger;
    this.#message = message;
  }

  /** The message of the last failure, or undefined if the action has succeeded since. */
  get reason(): string | undefined {
    return this.#reason;
  }

  note(error: unknown, fields: LogFields = {}): void {
    const reason = messageOf(error);
    this.#reason = reason;
    // Ignore numbers when comparing messages, since values such as free disk space change each time.
    const kind = reason.replaceAll(/\d+/g, '0');
    if (kind === this.#kind) return;
    this.#kind = kind;
    this.#logger.warn(this.#message, { ...fields, reason });
  }

  /** Records a success, so that the next failure is logged again. */
  end(): void {
    this.#kind = undefined;
    this.#reason = undefined;
  }
}
