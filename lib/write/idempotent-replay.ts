/** Rebuilds the outcome of a request from its idempotency record, for a retry. These functions are pure. */
import { assert, expectedError } from '../base/errors.ts';
import { type IdempotencyRecord, type IdempotentRequest, outcomeOf } from '../protocol/idempotency-record.ts';
import type { BatchOutcome, CommitOutcome } from './commit-request.ts';

/**
 * Returns the stored outcome of a single-key write, for a retry.
 * @param first the idempotency record that the first attempt stored.
 * @throws ShiplogError `idempotency-key-reused` if the record belongs to a different request.
 */
export function replayedWrite(request: IdempotentRequest, first: IdempotencyRecord): CommitOutcome {
  const { absent, failed, count } = outcomeFor(request, first);
  const replay = { restsOnLsn: first.lsn, isReplayed: true } as const;
  if (absent === true) return { outcome: 'absent', ...replay };
  if (failed !== undefined) return { outcome: 'precondition-failed', currentLsn: failed, ...replay };
  return { outcome: 'written', lsn: first.lsn - 1, ...(count !== undefined && { count }), isReplayed: true };
}

/**
 * Returns the LSN at which the first attempt of an unconditional put wrote its key.
 * @throws ShiplogError `idempotency-key-reused` if the record belongs to a different request.
 */
export function replayedPutLsn(request: IdempotentRequest, first: IdempotencyRecord): number {
  const replayed = replayedWrite(request, first);
  assert(replayed.outcome === 'written', 'a put without a condition is written');
  return replayed.lsn;
}

/**
 * Returns the stored outcome of a batch, for a retry.
 * @param first the idempotency record that the first attempt stored.
 * @throws ShiplogError `idempotency-key-reused` if the record belongs to a different request.
 */
export function replayedBatch(request: IdempotentRequest, first: IdempotencyRecord): BatchOutcome {
  const { written = '', counts, failed, index } = outcomeFor(request, first);
  if (failed !== undefined) {
    return {
      outcome: 'precondition-failed',
      index: index!,
      currentLsn: failed,
      restsOnLsn: first.lsn,
      isReplayed: true,
    };
  }
  let lsn = first.lsn - written.replaceAll('0', '').length - 1;
  const lsns = Array.from(written, (each) => (each === '1' ? (lsn += 1) : null));
  const counted =
    counts === undefined
      ? {}
      : { counts: new Map(Object.entries(counts).map(([at, count]) => [Number(at), count])) };
  // `endLsn` is the LSN of the batch's last write. If the batch changed no key, `endLsn` is the LSN of the
  // idempotency record.
  return {
    outcome: 'written',
    lsns,
    endLsn: written.includes('1') ? lsn : first.lsn,
    ...counted,
    isReplayed: true,
  };
}

function outcomeFor(
  { fingerprint }: IdempotentRequest,
  first: IdempotencyRecord,
): ReturnType<typeof outcomeOf> {
  if (fingerprint !== first.fingerprint) {
    throw expectedError(
      'idempotency-key-reused',
      'another request came under this idempotency key before: nothing is done; ' +
        'give each request a key of its own',
    );
  }
  return outcomeOf(first);
}
