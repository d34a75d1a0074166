/**
 * What each kind of arbiter has to provide: a consistent read, and a write under a condition. `StoreArbiter`
 * builds an `Arbiter` from these two calls. The folder `stores` has one file for each kind.
 */
import type { FailedChecks } from './arbiter.ts';

export interface Entry<Tag> {
  /** It is null if the entry exists but holds no text, like a Lease that an operator has created. */
  readonly text: string | null;
  /** What the store needs to recognize this state of the entry in a condition, such as an ETag. */
  readonly tag: Tag;
}

export interface ConditionalStore<Tag> {
  /** Returns the entry, or null if there is none. The result reflects every `put` that has completed. */
  get(key: string, signal: AbortSignal): Promise<Entry<Tag> | null>;
  /**
   * Stores `text` durably if the entry still has the tag `expected`. If that is null, it must not exist.
   * @returns false if the condition did not hold. The call has then changed nothing.
   * @throws Error if the outcome is unknown.
   */
  put(key: string, text: string, expected: Tag | null, signal: AbortSignal): Promise<boolean>;
  /**
   * Checks what this kind of store needs besides working conditions.
   * @throws UnfitArbiterError if the store lacks it.
   */
  checkFitness?(signal: AbortSignal): Promise<void>;
  readonly failedChecks?: FailedChecks;
}
