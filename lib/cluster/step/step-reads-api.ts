/** Defines the checks that make a read consistent with writes at `ack=step`. */
import type { ShiplogError } from '../../base/errors.ts';
import type { ByteRange } from '../../protocol/operation-codec.ts';
import type { StepDoubt } from '../../protocol/status-document.ts';

/**
 * Reports whether this node is in step, which means that it shows every acknowledged write (see
 * step-lease.ts).
 */
export interface StepReadsApi {
  /**
   * The reason why reads on this node may miss an acknowledged write. It is undefined if they cannot miss
   * one, or if the cluster does not use `ack=step`.
   */
  readonly doubt: StepDoubt | undefined;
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
   * Waits until the primary and every replica with a lease have applied the write that a read has found. A
   * later read on another node then cannot return an older value. Returns undefined if no wait is needed.
   * @param lsn is the LSN of the row, or undefined if the key does not exist.
   * @param key is the key that was read.
   */
  untilEverywhere(lsn: number | undefined, key: string | ByteRange): Promise<void> | undefined;
}
