/**
 * The member `transaction` in the body of `POST /batch`, with which a gateway commits more keys than one batch takes.
 * This protocol is internal. lib/redis/primary/staging/README.md explains it.
 */

/** The primary aborts a transaction if its gateway sends no request for this long. */
export const STAGING_IDLE_MS = 3_000;
/** The primary aborts a transaction at this age, even if its gateway keeps renewing it. */
export const STAGING_MS_MAX = 120_000;

/** A request that writes nothing. The primary responds with a `StagingAnswer`. */
export type StagingStep = { readonly id: string } &
  /** Locks the keys of the operations, checks their conditions, and keeps their deletes for the commit. */
  (
    | { readonly step: 'stage'; readonly attempt: number; readonly part: number }
    | { readonly step: 'renew' }
    | { readonly step: 'abort' }
  );

/** A batch that does not wait for the locks of its own transaction. */
export type WritingStep = { readonly id: string } &
  /** Writes the operations and the staged deletes in one log frame, and ends the transaction. */
  (
    | { readonly step: 'commit'; readonly attempt: number; readonly partCount: number }
    /** Writes only the operations, and keeps the locks. */
    | { readonly step: 'write' }
  );

export interface StagingAnswer {
  /** The indexes of the operations whose conditions do not hold. */
  readonly changed?: readonly number[];
  /** Set if nothing was staged, because an older transaction holds one of the keys, or the memory for them. */
  readonly isBlocked?: true;
}

export function isStagingStep(step: StagingStep | WritingStep | undefined): step is StagingStep {
  return step !== undefined && step.step !== 'commit' && step.step !== 'write';
}
