import { readableDuration } from '../base/readable-units.ts';

/** Tells the time by the node's clock, which decides when keys expire. The browser's clock may be wrong. */
export class NodeClock {
  #aheadMs = 0;

  /** @param timeMs the time in a status that has just arrived. */
  set(timeMs: number): void {
    this.#aheadMs = timeMs - Date.now();
  }

  now(): Date {
    return new Date(Date.now() + this.#aheadMs);
  }

  /** Returns the time until a deadline, such as `6d 23h`. */
  timeLeft(expires: string): string {
    const ms = Date.parse(expires) - this.now().getTime();
    return ms < 1_000 ? '0s' : readableDuration(ms);
  }

  hasPassed(expires: string): boolean {
    return new Date(expires) <= this.now();
  }
}
