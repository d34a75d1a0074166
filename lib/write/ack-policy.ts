/**
 * Decides a write's ack level: which nodes must confirm it before the client gets a response. The write path
 * knows only this interface, which `Acknowledgements` implements.
 */
import type { ShiplogError } from '../base/errors.ts';
import type { AckLevel } from '../protocol/ack-level.ts';

export interface AckPolicy {
  /** Like `admit`, but does not throw if there are too few replicas. */
  levelOf(requested: AckLevel | undefined, settings: AckSettings): AckLevel;
  /**
   * Returns a write's ack level. Call this before the write is stored.
   * @throws ShiplogError if there are too few replicas for that level.
   */
  admit(requested: AckLevel | undefined, settings: AckSettings): AckLevel;
  /** Call this only once `lsn` is on this node's own disk. */
  hasReached(lsn: number, level: AckLevel): boolean;
  /** Notifies `waiter` when its write, which is already synced on this node, reaches `level`. */
  add(level: ReplicaLevel, waiter: AcknowledgementWaiter): void;
  /**
   * Waits until the write at `lsn` reaches `level`, and returns how many replicas have it.
   * @throws the result of `timeoutError` after `timeoutMs`.
   * @throws ShiplogError if this node gives up, for example because it is no longer the primary.
   */
  reached(
    lsn: number,
    level: ReplicaLevel,
    timeoutMs: number,
    timeoutError: () => ShiplogError,
  ): Promise<number>;
  /**
   * Like `reached`, for a request that wrote nothing. The replicas must also confirm that this node is still
   * their primary, or a replaced primary could return stale data.
   */
  stillReached(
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
 * A write that waits for replicas. Exactly one method is called. These are callbacks instead of a promise,
 * because there may be tens of thousands of writes a second.
 */
export interface AcknowledgementWaiter {
  readonly lsn: number;
  readonly deadlineMs: number;
  onReached(replicas: number): void;
  /** The deadline has passed. */
  onLate(): void;
  /** This node has given up, for example because it is no longer the primary. */
  onFailed(error: ShiplogError): void;
}
