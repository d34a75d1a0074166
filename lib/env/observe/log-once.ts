import { messageOf } from '../../base/errors.ts';
import type { LogFields, Logger } from './logger.ts';

/**
 * What goes wrong each time that something is tried again. It is logged once, until it works or goes wrong in
 * another way.
 */
export class LogOnce {
  readonly #logger: Logger;
  readonly #message: string;
  #kind: string | undefined;
  #reason: string | undefined;

  constructor(logger: Logger, message: string) {
    this.#logger = logger;
    this.#message = message;
  }

  /** What went wrong the last time. Undefined where it works. */
  get reason(): string | undefined {
    return this.#reason;
  }

  note(error: unknown, fields: LogFields = {}): void {
    const reason = messageOf(error);
    this.#reason = reason;
    // How much room there is on a disk, for instance, may be another number each time.
    const kind = reason.replaceAll(/\d+/g, '0');
    if (kind === this.#kind) return;
    this.#kind = kind;
    this.#logger.warn(this.#message, { ...fields, reason });
  }

  /** It works: what goes wrong from here on is logged again. */
  end(): void {
    this.#kind = undefined;
    this.#reason = undefined;
  }
}
