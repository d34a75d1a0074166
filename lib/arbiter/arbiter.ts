/**
 * An arbiter is an outside store for one small text: the leader record that names the primary. It offers a
 * consistent read and a compare-and-swap, which is all that automatic failover needs.
 */

/** The text that the arbiter holds, and the version that a swap must name to replace it. */
export interface StoredText {
  readonly text: string;
  /** An opaque token. Callers never store the same text twice, so a version may be a hash of the text. */
  readonly version: string;
}

/** `conflict` means that the arbiter held another version, and that this call has changed nothing. */
export type SwapResult =
  | { readonly kind: 'swapped'; readonly version: string }
  | { readonly kind: 'conflict' };

/** One entry of the store. */
export interface ArbiterEntry {
  /**
   * Returns the stored text, or null if there is none. The result reflects every swap that has completed.
   * @throws Error if the arbiter gives no answer or refuses. The message names the cause for an operator.
   */
  read(signal: AbortSignal): Promise<StoredText | null>;
  /**
   * Stores `text` if the arbiter still holds `expectedVersion`. If that is null, it must hold no text.
   * @throws Error if the outcome is unknown. The swap may have happened, or may still happen later.
   */
  compareAndSwap(expectedVersion: string | null, text: string, signal: AbortSignal): Promise<SwapResult>;
}

/** Returns the failures among a store's checks of itself, or undefined if it does not show them. */
export type FailedChecks = (
  signal: AbortSignal,
) => Promise<readonly { readonly cause: string; readonly remedy: string }[] | undefined>;

export interface Arbiter extends ArbiterEntry {
  /** The arbiter's URL in a normal form, without secrets. All nodes of a cluster must name the same arbiter. */
  readonly url: string;
  /**
   * A second entry, through which nodes pass messages. `verify` rewrites it, and keeps the fields of a JSON
   * object.
   */
  readonly probe: ArbiterEntry;
  /**
   * Checks that the store enforces the condition of a swap. The check leaves the stored text alone.
   * @throws UnfitArbiterError if the store ignores conditions, or does not support them.
   * @throws Error if the arbiter gives no answer. The caller tries again later.
   */
  verify(signal: AbortSignal): Promise<void>;
  /** Fetches the arbiter's own failed health checks. Only a witness (a Shiplog node as arbiter) has any. */
  readonly failedChecks?: FailedChecks | undefined;
  close(): Promise<void>;
}

/** The store can't serve as an arbiter, because two nodes could both win a swap. */
export class UnfitArbiterError extends Error {
  override name = 'UnfitArbiterError';
}
