import type { TokenTraffic } from '../../protocol/traffic-document.ts';

/** Remembers the last use of one secret, so that an operator can see whether a rotation is complete. */
export class TokenUse {
  /** Has an entry for each open stream of the log. */
  readonly logReaders = new Set<{ readonly name: string }>();
  #lastMs = -Infinity;
  #address: string | null = null;

  /** GET and SET call this for each request, with a monotonic time that they have read already. */
  note(nowMs: number, address: string | null): void {
    this.#lastMs = nowMs;
    this.#address = address;
  }

  describe(nowMs: number): Omit<TokenTraffic, 'token'> {
    return {
      idleMs: this.#lastMs === -Infinity ? null : Math.round(nowMs - this.#lastMs),
      address: this.#address,
      logReaders: [...new Set([...this.logReaders].map(({ name }) => name))],
    };
  }
}
