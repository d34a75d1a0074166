/**
 * With `ack=step`, a cluster guarantees that reads see every acknowledged write. This file defines the checks
 * that a read needs for that guarantee.
 */
import type { ShiplogError } from '../../base/errors.ts';
import type { ByteRange } from '../../protocol/operation-codec.ts';
import type { StepDoubt } from '../../protocol/status-document.ts';

/** Lets a read find out whether this node is "in step": up to date with every acknowledged write. */
export interface LeasedReadsApi {
  /**
   * The reason why reads on this node may miss an acknowledged write. It is undefined if this node is up to
   * date, or if the cluster does not use `ack=step`.
   */
  readonly doubt: StepDoubt | undefined;
  /**
   * True if a read on this node can't count as current. That is any `doubt`, except that of a primary which only
   * an operator can replace: it goes on taking writes, so it has the latest ones.
   */
  readonly mayBeStale: boolean;
  /** True if this is a primary that another node may have replaced, by a takeover or by an operator's promotion. */
  readonly mayBeDeposed: boolean;
  /** Call this again and again while a read waits. A primary then removes a silent holder without delay. */
  noteWaitingRead(): void;
  /** This is true if reads on this node show every write that any node has acknowledged. */
  readonly isSure: boolean;
  /**
   * Resolves once reads on this node show every acknowledged write.
   * @throws ShiplogError `not-in-step` after `waitMs`, or `bad-request` if the cluster does not use
   * `ack=step`.
   */
  untilSure(waitMs: number, signal?: AbortSignal): Promise<void>;
  notSure(): ShiplogError;
  /**
   * Delays the response to a read until the key's last write is applied on every node that serves
   * up-to-date reads. Otherwise a client could get the new value here, and then the old value elsewhere.
   * @param lsn the LSN of the key's last write, or undefined if the key does not exist.
   * @returns undefined if no wait is needed. If the wait ends early because this node falls out of step, the
   * promise gives that doubt. It holds for the read even if the node is back in step a moment later.
   */
  untilEverywhere(
    lsn: number | undefined,
    key: string | ByteRange,
  ): Promise<StepDoubt | undefined> | undefined;
  /** The LSN that all nodes in step have applied. It is -1 if unknown, and Infinity if there is no other node. */
  readonly minAppliedLsn: number;
  /** The LSN through which no automatic failover discards the log. It is Infinity without an arbiter. */
  readonly replicatedLsn: number;
  /**
   * Returns the LSN of the last write that decides what a read of this key shows.
   * @param lsn the LSN of the key's last write, or undefined if the key does not exist.
   */
  dependsOnLsn(lsn: number | undefined, key: string | ByteRange): number;
}
