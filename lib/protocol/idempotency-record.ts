/**
 * An idempotency record stores the outcome of a request with an idempotency key, so that a retry gets the
 * same response. The record follows the request's writes in the log, so their LSNs can be counted back from
 * its own. The outcome is one of:
 *
 *   ''                                  a put or a delete, written
 *   {"count":"5"}                       an increment, written
 *   {"absent":true}                     a delete of what did not exist
 *   {"failed":41}                       the condition did not hold, the key's last write was LSN 41; null = no such key
 *   {"written":"101","counts":{"2":"5"}}   a batch: 1 for each operation that was written; by index, what increments have made
 *   {"failed":null,"index":2}           a batch that was not written, since the condition of that operation did not hold
 */
import type { IdempotencyOperation } from './operation.ts';

/** Identifies a request that has an idempotency key, and may therefore be retried. */
export type IdempotentRequest = Pick<IdempotencyOperation, 'requestId' | 'fingerprint'>;

export interface IdempotencyRecord extends Omit<IdempotencyOperation, 'kind' | 'requestId'> {
  /** The LSN of the record itself. */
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
