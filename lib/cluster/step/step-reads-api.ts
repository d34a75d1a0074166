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
   * Says why reads on this node may miss an acknowledged write. It is undefined if this node is in step, or
   * if the cluster does not use `ack=step`.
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
   * Delays a read until the primary and all lease holders have applied the write that the read saw. Otherwise
   * a client could read the new value here, and then the old value on another node.
   * @param lsn the LSN of the key's last write, or undefined if the key does not exist.
   * @returns undefined if no wait is needed.
   */
  untilEverywhere(lsn: number | undefined, key: string | ByteRange): Promise<void> | undefined;
}
