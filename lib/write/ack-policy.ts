/**
 * Decides which nodes must confirm a write before the client gets its response. The write path knows only
 * this interface. `Acknowledgements` implements it by counting the replicas that have confirmed the write.
 */
import type { ShiplogError } from '../base/errors.ts';
import type { AckLevel } from '../protocol/ack-level.ts';

export interface AckPolicy {
  /**
   * Returns the ack level that a write would get now, that is, which nodes must have it before the client is
   * answered. Unlike `admit`, this does not throw if the cluster has too few replicas for that level.
   */
  levelOf(requested: AckLevel | undefined, settings: AckSettings): AckLevel;
  /**
   * Returns the ack level for a write, that is, which nodes must have it before the client is answered. Call
   * this before the write is stored.
   * @throws ShiplogError if the cluster has too few replicas for that level at the moment.
   */
  admit(requested: AckLevel | undefined, settings: AckSettings): AckLevel;
  /**
   * Returns true if as many replicas as `level` requires have already confirmed the log up to `lsn`. Call
   * this only once `lsn` is on this node's own disk.
   */
  hasReached(lsn: number, level: AckLevel): boolean;
  /**
   * Registers a write that is already synced on this node. Notifies `waiter` when as many replicas as `level`
   * requires have confirmed the write.
   */
  add(level: ReplicaLevel, waiter: AcknowledgementWaiter): void;
  /**
   * Waits until as many replicas as `level` requires have confirmed the write at `lsn`.
   * @returns the number of replicas that have the write.
   * @throws the result of `timeoutError` after `timeoutMs`.
   * @throws ShiplogError if this node gives up waiting, for example because it is no longer the primary.
   */
  reached(
    lsn: number,
    level: ReplicaLevel,
    timeoutMs: number,
    timeoutError: () => ShiplogError,
  ): Promise<number>;
  /**
   * Waits until the primary may answer a request that has read data but written nothing. As many replicas as
   * `level` requires must confirm that they have the log up to `lsn`, and that this node is still their
   * primary. Otherwise a primary that has been replaced without noticing could return stale data.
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
 * A write that waits for confirmations from replicas. It uses callbacks instead of a promise, because there
 * may be tens of thousands of such writes a second. Exactly one of the methods is called.
 */
export interface AcknowledgementWaiter {
  readonly lsn: number;
  readonly deadlineMs: number;
  /** Called when enough replicas have confirmed the write. `replicas` is the number that have it. */
  onReached(replicas: number): void;
  /** Called if the deadline passes before enough replicas have confirmed the write. */
  onLate(): void;
  /** Called if this node gives up waiting for replicas, for example because it is no longer the primary. */
  onFailed(error: ShiplogError): void;
}
