import { refusalOf } from '../../../base/errors.ts';
import { SplitAndRetry } from '../../evaluator/resp/split-and-retry.ts';

/**
 * How a run of transactions has ended. No run rejects.
 * - `done`: each transaction has its result.
 * - `declined`: nothing was written, and another kind of run has to take over.
 */
export type RunOutcome = 'done' | 'declined' | RunFailure;

export interface RunFailure {
  /** `split` if a single transaction may be the cause, as of conflicts or an exceeded limit. */
  readonly kind: 'split' | 'failed';
  readonly error: unknown;
}

export function failureOf(error: unknown): RunFailure {
  return {
    kind: error instanceof SplitAndRetry || refusalOf(error) !== undefined ? 'split' : 'failed',
    error,
  };
}

export function tooManyConflicts(attemptCount: number): RunFailure {
  const cause = `the keys changed during each of ${attemptCount} attempts`;
  return failureOf(new SplitAndRetry(`TRYAGAIN nothing was written: ${cause}`));
}
