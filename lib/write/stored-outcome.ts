/**
 * Converts between a write's outcome and its idempotency record (`protocol/idempotency-record`), so that a
 * retry gets the result of the first attempt.
 */
import { ShiplogError, expectedError } from '../base/errors.ts';
import { LIMITS } from '../base/limits.ts';
import {
  type IdempotencyRecord,
  type IdempotentRequest,
  type RequestOutcome,
  idempotencyOperationOf,
  outcomeOf,
} from '../protocol/idempotency-record.ts';
import type { IdempotencyOperation } from '../protocol/operation.ts';
import type { Commit, FinalOutcome, SharingRequest } from './commit-request.ts';

type StorableOutcome = Exclude<FinalOutcome, { readonly outcome: 'not-counted' }>;

const NO_RECORDS: readonly IdempotencyOperation[] = [];

/**
 * Returns the records to log after a request's writes. A failed increment gets none, so a retry executes it
 * again.
 * @throws ShiplogError `batch-too-large` if the results of the increments don't fit the record.
 */
export function idempotencyRecordsOf(
  { request, sharedBy, isBatch, failsForGood }: Commit,
  outcome: FinalOutcome,
): readonly IdempotencyOperation[] {
  if (sharedBy !== undefined && outcome.outcome === 'written') return sharedBy.flatMap(sharedRecordsOf);
  if (request === undefined || outcome.outcome === 'not-counted') return NO_RECORDS;
  if (outcome.outcome === 'precondition-failed' && failsForGood?.(outcome.index) === true) return NO_RECORDS;
  const record = idempotencyOperationOf(request, isBatch ? batchFormOf(outcome) : singleFormOf(outcome));
  if (record.outcome.length > LIMITS.answerOutcomeBytesMax) {
    throw new ShiplogError(
      'batch-too-large',
      `the results take ${record.outcome.length} bytes, expected at most ${LIMITS.answerOutcomeBytesMax} ` +
        'under one idempotency key: send fewer increments in one batch',
    );
  }
  return [record];
}

function sharedRecordsOf({
  request: { requestId, fingerprint },
  outcome,
}: SharingRequest): IdempotencyOperation[] {
  return outcome === undefined ? [] : [{ kind: 'answer', requestId, fingerprint, outcome }];
}

function batchFormOf(outcome: StorableOutcome): RequestOutcome {
  if (outcome.outcome === 'precondition-failed') return { failed: outcome.currentLsn, index: outcome.index };
  const written = outcome.lsns.map((lsn) => (lsn === null ? '0' : '1')).join('');
  return outcome.counts === undefined ? { written } : { written, counts: Object.fromEntries(outcome.counts) };
}

function singleFormOf(outcome: StorableOutcome): RequestOutcome {
  if (outcome.outcome === 'precondition-failed') return { failed: outcome.currentLsn };
  if (outcome.lsns[0] === null) return { absent: true };
  return outcome.counts === undefined ? {} : { count: outcome.counts.get(0)! };
}

/**
 * Rebuilds the outcome of a request's first attempt.
 * @throws ShiplogError `idempotency-key-reused` if the record belongs to a different request.
 */
export function replayedOutcome(request: IdempotentRequest, first: IdempotencyRecord): FinalOutcome {
  checkIsRetry(request, first);
  const stored = outcomeOf(first);
  if (stored.failed !== undefined) {
    const { failed: currentLsn, index = 0 } = stored;
    return { outcome: 'precondition-failed', index, currentLsn, endLsn: first.lsn, isReplayed: true };
  }
  const written = stored.written ?? (stored.absent === true ? '0' : '1');
  const counts = stored.count === undefined ? stored.counts : { 0: stored.count };
  // The writes directly precede their record in the log. `written` has a 1 for each operation that wrote:
  // with '101' and a record at LSN 50, the writes have the LSNs 48 and 49.
  let lsn = first.lsn - written.replaceAll('0', '').length - 1;
  return {
    outcome: 'written',
    lsns: Array.from(written, (digit) => (digit === '1' ? (lsn += 1) : null)),
    endLsn: written.includes('1') ? first.lsn - 1 : first.lsn,
    ...(counts && {
      counts: new Map(Object.entries(counts).map(([index, count]) => [Number(index), count])),
    }),
    isReplayed: true,
  };
}

/** @throws ShiplogError `idempotency-key-reused` if the idempotency record belongs to a different request. */
export function checkIsRetry({ fingerprint }: IdempotentRequest, first: IdempotencyRecord): void {
  if (fingerprint !== first.fingerprint) {
    throw expectedError(
      'idempotency-key-reused',
      'another request came under this idempotency key before: nothing is done; ' +
        'give each request a key of its own',
    );
  }
}
