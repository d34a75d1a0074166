import type { Redis } from 'ioredis';
import type { Tally } from './tally.ts';

/** A counter must count each acknowledged increment once, and each other increment at most once. */
export class Counter {
  readonly #key: string;
  readonly #tally: Tally;
  #sentCount = 0;
  #acknowledgedCount = 0;

  constructor(key: string, tally: Tally) {
    this.#key = key;
    this.#tally = tally;
  }

  /** Returns whether the increment was acknowledged. */
  async increment(redis: Pick<Redis, 'incr'>): Promise<boolean> {
    const valueMin = this.#acknowledgedCount + 1;
    this.#sentCount += 1;
    const value = await this.#tally.write(redis.incr(this.#key));
    if (value === undefined) return false;
    this.#acknowledgedCount += 1;
    this.#judge(value, valueMin);
    return true;
  }

  async check(redis: Redis): Promise<void> {
    const valueMin = this.#acknowledgedCount;
    this.#judge(Number(await redis.get(this.#key)), valueMin);
  }

  #judge(value: number, valueMin: number): void {
    if (value >= valueMin && value <= this.#sentCount) return;
    this.#tally.noteWrongReply(`${this.#key} is ${value}, expected ${valueMin} to ${this.#sentCount}`);
  }
}
