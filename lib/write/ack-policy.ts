/**
 * Decides which nodes must have a write before the client gets its response. The write path knows only this
 * interface; `Acknowledgements` implements it by counting the replicas that have confirmed the write.
 */
import type { ShiplogError } from '../base/errors.ts';
import type { AckLevel } from '../protocol/ack-level.ts';

export interface AckPolicy {
  /**
   * Returns the ack level that applies to a write. Call this before the write is stored.
   * @throws ShiplogError if the cluster can't reach that level at the moment.
   */
  admit(requested: AckLevel | undefined, settings: AckSettings): AckLevel;
  /**
   * Registers a write that is synced on this node. Calls the waiter back once enough replicas for `level`
   * have confirmed it.
   */
  add(level: ReplicaLevel, waiter: AcknowledgementWaiter): void;
  /**
   * Waits until the write at `lsn` has reached `level`. This is `add` with a promise instead of callbacks.
   * @returns the number of replicas that have the write.
   * @throws the result of `timeoutError` after `timeoutMs`.
   * @throws ShiplogError if this node stops counting confirmations.
   */
  reached(
    lsn: number,
    level: ReplicaLevel,
    timeoutMs: number,
    timeoutError: () => ShiplogError,
  ): Promise<number>;
}

export interface AckSettings {
  /** The ack level of a write that does not ask for one. */
  readonly ackDefault: AckLevel;
  /** The weakest ack level allowed. A write that asks for a weaker one gets this level. */
  readonly ackMinimum: AckLevel;
}

/** The ack levels that need confirmations from replicas. */
export type ReplicaLevel = Exclude<AckLevel, 'memory' | 'local'>;

/**
 * A write that waits for confirmations from replicas. It uses callbacks instead of a promise, because there
 * may be tens of thousands of such writes a second. Exactly one of the methods is called.
 */
export interface AcknowledgementWaiter {
  readonly lsn: number;
  readonly deadlineMs: number;
  /** Reports that the level is reached, and how many replicas have the log through `lsn`. */
  onReached(replicas: number): void;
  /** Reports that the deadline passed before the level was reached. */
  onLate(): void;
  /** Reports that this node has stopped counting confirmations, for example after losing the primary role. */
  onFailed(error: ShiplogError): void;
}
