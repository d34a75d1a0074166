/**
 * A lock on keys within one gateway. A group of transactions takes it before it reserves the keys on the
 * primary, or sends its commands there, so that only one of the gateway's groups reserves a key at a time.
 *
 * Two groups, A and B, can write the same key concurrently if a script has not declared it in KEYS, or has
 * selected its database. Without the lock, they could deadlock until the reservation expires:
 * 1. A reserves the key, so the primary makes other writers wait for A's write.
 * 2. B sends its write, which waits on the primary.
 * 3. A's write waits in the gateway for B's, because the client library sends the writes of a key in order.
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
