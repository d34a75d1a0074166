import { parseDuration } from '../base/duration.ts';
import { CodedError } from '../base/coded-error.ts';

/** Timers fire at once beyond this. */
const TIMER_MS_MAX = 2 ** 31 - 1;

/** @throws ShiplogError `bad-request`. */
export function msOf(duration: string): number {
  const ms = parseDuration(duration);
  if (typeof ms === 'string') {
    throw new CodedError('bad-request', `got ${duration}, expected a duration like 30s${ms}`);
  }
  return Math.min(ms, TIMER_MS_MAX);
}

/** Aborts when its time is up, or with another signal. */
export class Deadline {
  readonly #controller = new AbortController();
  readonly signal: AbortSignal = this.#controller.signal;
  readonly #outer: AbortSignal | undefined;
  #timer: ReturnType<typeof setTimeout> | undefined;

  /** @throws the reason of `outer` if that has aborted. */
  constructor(ms: number, outer?: AbortSignal) {
    outer?.throwIfAborted();
    outer?.addEventListener('abort', this.#follow);
    this.#outer = outer;
    this.set(ms);
  }

  /** Counts anew from now. Without `ms` only the other signal can abort it. */
  set(ms?: number): void {
    // Node.js then keeps its list of such timers for the next call, which saves a twentieth of a `get`.
    (this.#timer as { unref?: () => void } | undefined)?.unref?.();
    clearTimeout(this.#timer);
    if (ms !== undefined) {
      this.#timer = setTimeout(
        () => this.abort(new CodedError('timeout', 'the time is up', { status: 504 })),
        ms,
      );
    }
  }

  /** It will never abort. */
  cancel(): void {
    this.set();
    this.#outer?.removeEventListener('abort', this.#follow);
  }

  abort(reason?: unknown): void {
    this.cancel();
    this.#controller.abort(reason);
  }

  readonly #follow = (): void => this.abort(this.#outer!.reason);
}

/** Rejects with the signal's reason when that aborts first. */
export async function sleep(ms: number, signal?: AbortSignal): Promise<void> {
  await new Promise((resolve) => new Deadline(ms, signal).signal.addEventListener('abort', resolve));
  signal?.throwIfAborted();
}
