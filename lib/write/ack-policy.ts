/**
 * Decides which nodes must have a write before the client gets its response. The write path knows only this
 * interface; `Acknowledgements` implements it by counting the replicas that have confirmed the write.
 */
import type { ShiplogError } from '../base/errors.ts';
import type { AckLevel } from '../protocol/ack-level.ts';

export interface AckPolicy {
  /**
   * Returns the level that a write gets. The caller asks before it stores anything.
   * @throws ShiplogError if the cluster can't reach that level at the moment.
   */
  admit(requested: AckLevel | undefined, settings: AckSettings): AckLevel;
  /** Calls the waiter back once its write, which is synced on this node, has reached `level`. */
  add(level: ReplicaLevel, waiter: AcknowledgementWaiter): void;
  /**
   * Wraps `add` in a promise, which resolves with the number of replicas that have the log through `lsn`.
   * @throws the result of `timeoutError` after `timeoutMs`, or the error that `onFailed` would get.
   */
  reached(
    lsn: number,
    level: ReplicaLevel,
    timeoutMs: number,
    timeoutError: () => ShiplogError,
  ): Promise<number>;
}

export interface AckSettings {
  /** A write that names no level gets this level. */
  readonly ackDefault: AckLevel;
  /** A write that asks for a weaker level gets this level. */
  readonly ackMinimum: AckLevel;
}

/** These levels need confirmations from replicas. */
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
