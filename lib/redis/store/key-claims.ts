/**
 * Lets one group of this gateway at a time ask for the turn of a key. Two groups meet on a key if a script has not
 * declared it. Shiplog's client sends the writes of a key in order. So the next batch of a turn's holder would wait for
 * the other group's batch, which in turn waits at the primary until that turn lapses.
 */
export interface Claim {
  /** Is undefined if no earlier claim has one of the keys. */
  readonly granted: Promise<unknown> | undefined;
  readonly release: () => void;
}

export class KeyClaims {
  /** The end of the latest claim of each key. */
  readonly #ends = new Map<string, Promise<void>>();

  hasAny(keys: readonly string[]): boolean {
    return keys.some((key) => this.#ends.has(key));
  }

  /** Claims all keys at once. A caller that has to wait must hold no other claim, or two could wait for each other. */
  claim(keys: readonly string[]): Claim {
    const earlier = keys.flatMap((key) => this.#ends.get(key) ?? []);
    const { promise: end, resolve } = Promise.withResolvers<void>();
    for (const key of keys) this.#ends.set(key, end);
    const release = (): void => {
      for (const key of keys) if (this.#ends.get(key) === end) this.#ends.delete(key);
      resolve();
    };
    return { granted: earlier.length === 0 ? undefined : Promise.all(earlier), release };
  }
}
