/** What a read has to check to be consistent with writes at `ack=step`. */
import type { ShiplogError } from '../../base/errors.ts';
import type { ByteRange } from '../../protocol/operation-codec.ts';
import type { StepDoubt } from '../../protocol/status-document.ts';

/** See cluster/step/step-lease. */
export interface StepReadsApi {
  /** Undefined where there is none, and where no node is ever in step. */
  readonly doubt: StepDoubt | undefined;
  /** Do reads show all that was answered, here and elsewhere? */
  readonly isSure: boolean;
  /** @throws ShiplogError `not-in-step` after `waitMs`; `bad-request` where no node is ever in step. */
  untilSure(waitMs: number, signal?: AbortSignal): Promise<void>;
  notSure(): ShiplogError;
  /**
   * For what a read has found: resolves when every node in step shows it, too. Undefined where there is
   * nothing to wait for.
   * @param lsn of the row; undefined where there is none.
   * @param key whose row that is
   */
  untilEverywhere(lsn: number | undefined, key: string | ByteRange): Promise<void> | undefined;
}
