/**
 * Lets an exchange end its request. An AbortSignal and its listeners are costly, and few requests are aborted. So
 * only a channel that asks for `signal` gets one.
 */
export class RequestAbort {
  /** The channel that does without the signal sets this listener while the request is under way. */
  onAbort: (() => void) | undefined;
  #controller: AbortController | undefined;
  #isAborted = false;
  #reason: unknown;

  get isAborted(): boolean {
    return this.#isAborted;
  }

  get reason(): unknown {
    return this.#reason;
  }

  get signal(): AbortSignal {
    this.#controller ??= new AbortController();
    if (this.#isAborted) this.#controller.abort(this.#reason);
    return this.#controller.signal;
  }

  /** Only the first call has an effect. */
  abort(reason: unknown): void {
    if (this.#isAborted) return;
    this.#isAborted = true;
    this.#reason = reason;
    this.#controller?.abort(reason);
    this.onAbort?.();
  }
}
