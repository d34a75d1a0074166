/**
 * A lock on keys within the gateway. The gateway commits transactions in groups, and a group may ask the
 * primary to reserve a key, which makes other writers of the key wait. The lock lets only one group at a time
 * do so. Two groups can write the same key concurrently if a script has not declared it in KEYS.
 *
 * Without the lock, two groups could deadlock until the reservation expires. Suppose that A has reserved a
 * key, and B's write of it is waiting on the primary. A then can't send its own write, because the client
 * library sends the writes of a key in order, and B's has not finished.
 */
export interface Claim {
  /** Resolves when earlier locks on the keys are released. Undefined if none of the keys was locked. */
  readonly granted: Promise<unknown> | undefined;
  readonly release: () => void;
}

export class KeyClaims {
  /** For each key, a promise that resolves when its most recently requested lock is released. */
  readonly #ends = new Map<string, Promise<void>>();

  hasAny(keys: readonly string[]): boolean {
    return keys.some((key) => this.#ends.has(key));
  }

  /** Locks all keys at once. To avoid deadlocks, a caller that has to wait must not hold other locks. */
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
