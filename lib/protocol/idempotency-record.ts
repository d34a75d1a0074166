/**
 * The first answer to a request that bears an idempotency key, as the log and the table keep it: a repeat
 * gets it again. LSNs are counted back from the answer's own, which stands behind what the request has
 * written.
 *
 *   ''                                  a put or a delete, written
 *   {"count":"5"}                       an increment, written
 *   {"absent":true}                     a delete of what did not exist
 *   {"failed":41}                       the condition did not hold, the key's last write was LSN 41; null = no such key
 *   {"written":"101","counts":{"2":"5"}}   a batch: 1 for each operation that was written; by index, what increments have made
 *   {"failed":null,"index":2}           a batch that was not written, since the condition of that operation did not hold
 */
import type { AnswerOperation } from './operation.ts';

/** A request that may come again. */
export type IdempotentRequest = Pick<AnswerOperation, 'requestId' | 'fingerprint'>;

export interface IdempotencyRecord extends Omit<AnswerOperation, 'kind' | 'requestId'> {
  /** Of the answer itself. */
  readonly lsn: number;
}

export interface AnswerOutcome {
  readonly count?: string;
  readonly absent?: true;
  readonly failed?: number | null;
  readonly index?: number;
  readonly written?: string;
  readonly counts?: Readonly<Record<string, string>>;
}

export function answerOf(
  { requestId, fingerprint }: IdempotentRequest,
  outcome: AnswerOutcome,
): AnswerOperation {
  const { count, absent, failed, written } = outcome;
  const saysNothing =
    count === undefined && absent === undefined && failed === undefined && written === undefined;
  return { kind: 'answer', requestId, fingerprint, outcome: saysNothing ? '' : JSON.stringify(outcome) };
}

export function outcomeOf({ outcome }: Pick<IdempotencyRecord, 'outcome'>): AnswerOutcome {
  return outcome === '' ? {} : (JSON.parse(outcome) as AnswerOutcome);
}
