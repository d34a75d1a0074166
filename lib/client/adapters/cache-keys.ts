/**
 * Reads and writes keys whose writes may continue in the background. Once `set` has returned, no read shows
 * the value that it has replaced:
 *
 *     the write is        a read returns
 *     in the background   the new value, from memory
 *     confirmed           what the cluster has
 *     failed              nothing, until this or another program writes the key
 */
import type { ReadValue } from '../index.ts';
import { ttlOf } from './adapter-options.ts';
import type { BackgroundWrites } from './background-writes.ts';
import type { KeySpace } from './key-space.ts';

/** A value that the cluster has not confirmed has no position. */
export type CacheEntry = Pick<ReadValue, 'value'> & Partial<ReadValue>;

interface UnconfirmedValue {
  /** Orders this write among all writes that this program has begun. */
  readonly number: number;
  readonly value: string;
  readonly expiresAtMs: number;
}

/** The keys of at most this many failed writes are remembered. The oldest is forgotten first. */
const FAILED_KEYS_MAX = 10_000;
/** Stands for the position of an outdated value that could not be read when the write failed. */
const ANY_POSITION = 'any';

export class CacheKeys {
  readonly #keys: KeySpace;
  readonly #writes: BackgroundWrites;
  readonly #unconfirmed = new Map<string, UnconfirmedValue>();
  /** For each key whose write has failed, the position of the value that the write should have replaced. */
  readonly #outdated = new Map<string, Promise<string | undefined>>();
  #writeCount = 0;

  constructor(keys: KeySpace, writes: BackgroundWrites) {
    this.#keys = keys;
    this.#writes = writes;
  }

  async entry(key: string): Promise<CacheEntry | undefined> {
    const own = this.#unconfirmed.get(key);
    if (own !== undefined) return Date.now() < own.expiresAtMs ? { value: own.value } : undefined;
    const outdated = this.#outdated.get(key);
    if (outdated === undefined) return this.#keys.entry(key);
    const [found, position] = await Promise.all([this.#keys.entry(key), outdated]);
    return position === ANY_POSITION || position === found?.position ? undefined : found;
  }

  /** Yields the stored keys that begin with `start`, each with the value that `entry` returns. */
  async *entries(start: string): AsyncGenerator<{ readonly key: string; readonly value: string }, void> {
    // A write may be confirmed after the page with its old value was read, so the keys are collected first.
    const replacedKeys = new Set(this.replacedKeys(start));
    for await (const stored of this.#keys.entries(start)) {
      const found = replacedKeys.has(stored.key) ? await this.entry(stored.key) : stored;
      if (found !== undefined) yield { key: stored.key, value: found.value };
    }
  }

  /** Returns true if the cluster has confirmed the write, and false if it continues in the background. */
  async set(key: string, value: string, ttlMs: number | undefined): Promise<boolean> {
    const number = (this.#writeCount += 1);
    const expiresAtMs = Date.now() + (ttlMs || Infinity);
    const send = (): Promise<void> => this.#track([key], number, this.#keys.set(key, value, ttlOf(ttlMs)));
    const onUnconfirmed = (): void => {
      const isLatest = number > (this.#unconfirmed.get(key)?.number ?? 0);
      if (isLatest) this.#unconfirmed.set(key, { number, value, expiresAtMs });
    };
    return this.#writes.run({ key, length: value.length, send, onUnconfirmed });
  }

  /** Deletes a key, and returns whether the cluster had it. */
  del(key: string): Promise<boolean> {
    const deleting = this.#writes.supersede(key, () => this.#keys.del(key));
    return this.#track([key], this.#writeCount, deleting);
  }

  clear(start: string): Promise<void> {
    const clearing = this.#writes.supersedeAll(start, () => this.#keys.clear(start));
    return this.#track(this.replacedKeys(start), this.#writeCount, clearing);
  }

  /** Returns the keys that begin with `start`, and whose write is in the background or has failed there. */
  replacedKeys(start: string): readonly string[] {
    return [...this.#unconfirmed.keys(), ...this.#outdated.keys()].filter((key) => key.startsWith(start));
  }

  /**
   * Waits for a change of `keys`, whose outcome also applies to their unconfirmed values up to
   * `throughNumber`.
   */
  async #track<Result>(
    keys: readonly string[],
    throughNumber: number,
    change: Promise<Result>,
  ): Promise<Result> {
    try {
      const result = await change;
      for (const key of keys) {
        this.#takeUnconfirmed(key, throughNumber);
        this.#outdated.delete(key);
      }
      return result;
    } catch (error) {
      for (const key of keys) {
        const failed = this.#takeUnconfirmed(key, throughNumber);
        if (failed !== undefined) this.#hideStored(key, failed.value);
      }
      throw error;
    }
  }

  #takeUnconfirmed(key: string, throughNumber: number): UnconfirmedValue | undefined {
    const own = this.#unconfirmed.get(key);
    if (own === undefined || own.number > throughNumber) return undefined;
    this.#unconfirmed.delete(key);
    return own;
  }

  /** Hides the stored value, unless it is the new one: a write that has timed out may still have happened. */
  #hideStored(key: string, newValue: string): void {
    const position = this.#keys.entry(key).then(
      (found) => (found?.value === newValue ? undefined : found?.position),
      () => ANY_POSITION,
    );
    this.#outdated.set(key, position);
    if (this.#outdated.size > FAILED_KEYS_MAX) this.#outdated.delete(this.#outdated.keys().next().value!);
  }
}
