/**
 * Finds the busiest keys in bounded time and memory. The first uses are all counted. After that, ever fewer are
 * picked at random, and each stands for those that were skipped.
 */
import { type KeyTraffic, sumKeys } from '../../protocol/traffic-document.ts';
import type { Random } from '../../env/random.ts';

const KEYS_MAX = 1_000;
/** After this many picks, only half as many uses are picked. */
const PICKS_PER_WEIGHT = 500;

export class KeySample {
  readonly #random: Pick<Random, 'uniform'>;
  readonly #keys = new Map<string, KeyTraffic>();
  #pickCount = 0;
  /** The number of uses that the next pick stands for. */
  #weight = 1;
  #usesUntilPick = 1;

  constructor(random: Pick<Random, 'uniform'>) {
    this.#random = random;
  }

  get entries(): readonly KeyTraffic[] {
    return [...this.#keys.values()];
  }

  /** Call this for each use of a key. If it returns true, call `add`. */
  picks(): boolean {
    this.#usesUntilPick -= 1;
    return this.#usesUntilPick <= 0;
  }

  add(key: string, isRead: boolean): void {
    const entry = this.#keys.get(key) ?? this.#insert(key);
    if (isRead) entry.reads += this.#weight;
    else entry.writes += this.#weight;
    this.#pickCount += 1;
    if (this.#pickCount % PICKS_PER_WEIGHT === 0) this.#weight *= 2;
    // A fixed distance would always hit the same key of a client that takes its keys in turn.
    this.#usesUntilPick = 1 + Math.floor(this.#random.uniform() * (2 * this.#weight - 1));
  }

  #insert(key: string): KeyTraffic {
    if (this.#keys.size >= KEYS_MAX) {
      for (const rare of sumKeys(this.#keys.values()).slice(KEYS_MAX / 2)) this.#keys.delete(rare.key);
    }
    const entry = { key, reads: 0, writes: 0 };
    this.#keys.set(key, entry);
    return entry;
  }
}
