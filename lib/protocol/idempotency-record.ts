/**
 * In the log, a request's writes come right before its idempotency record. The record does not store their
 * LSNs, because they follow from its own.
 *
 * The outcome is one of:
 *
 *   ''                          A put or a delete was written.
 *   {"count":"5"}               An increment was written, and its result was 5.
 *   {"absent":true}             A delete found no such key.
 *   {"failed":41}               The condition did not hold. The key was last written at LSN 41.
 *   {"failed":null}             The condition did not hold. The key did not exist.
 *   {"failed":null,"index":2}   A batch was not written: the condition of operation 2 did not hold.
 *   {"written":"101","counts":{"2":"5"}}
 *                               A batch was written. `written` has one digit per operation, which is 1 if
 *                               that operation was written. `counts` has each increment's result by index.
 *   {"results":[[1]]}           The answer to `POST /redis`, as redis-document.ts defines it.
 */
import type { IdempotencyOperation } from './operation.ts';

/** Identifies a request that has an idempotency key. */
export type IdempotentRequest = Pick<IdempotencyOperation, 'requestId' | 'fingerprint'>;

export interface IdempotencyRecord extends Omit<IdempotencyOperation, 'kind' | 'requestId'> {
  /** The LSN of the idempotency record itself. */
  readonly lsn: number;
}

export interface RequestOutcome {
  readonly count?: string;
  readonly absent?: true;
  readonly failed?: number | null;
  readonly index?: number;
  readonly written?: string;
  readonly counts?: Readonly<Record<string, string>>;
}

export function idempotencyOperationOf(
  { requestId, fingerprint }: IdempotentRequest,
  outcome: RequestOutcome,
): IdempotencyOperation {
  const { count, absent, failed, written } = outcome;
  const saysNothing =
    count === undefined && absent === undefined && failed === undefined && written === undefined;
  return { kind: 'answer', requestId, fingerprint, outcome: saysNothing ? '' : JSON.stringify(outcome) };
}

export function outcomeOf({ outcome }: Pick<IdempotencyRecord, 'outcome'>): RequestOutcome {
  return outcome === '' ? {} : (JSON.parse(outcome) as RequestOutcome);
}
