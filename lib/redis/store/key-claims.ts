/**
 * Per-key locks within the gateway, so that only one transaction group at a time asks the primary to reserve
 * a key. Two groups can write the same key concurrently if a script has not declared it.
 *
 * Without these locks, the groups would deadlock until the reservation expires. One group's write would wait
 * on the primary for the reservation. The group that holds it could not send its own write, because the
 * client library sends the writes of a key in order.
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
