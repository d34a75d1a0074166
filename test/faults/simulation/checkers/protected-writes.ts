/**
 * Check 10, for clusters with an arbiter. A write is *protected* if it was acknowledged at `step` or more.
 *
 * - Every protected write is in the surviving log, even if no replica had confirmed it.
 * - Protected writes, plain reads, and other reads without a `Shiplog-Step` header are linearizable, on
 *   whichever nodes and in whichever epochs they ran. Any other write may take effect at any time after it began, or never.
 * - The position that such a read gives out is in the surviving log.
 * - A delete that found nothing at `step` or more is linearizable too, as a read.
 *
 * A forced promotion gives up these promises, so the check ends where the first forced epoch begins.
 */
import type { HistoryRecord, MutationRecord, ReadRecord, Violation } from '../../histories/history-record.ts';
import { describeRecord, violation } from '../../histories/describe-record.ts';
import type { Lineages } from './lineages.ts';
import { isMutation, isProtected, isProtectedMiss, mayBeStored } from '../../histories/mutation.ts';
import { type RegisterOperation, findRegisterAnomalies } from './register-zones.ts';

export function checkProtectedWrites(
  records: readonly HistoryRecord[],
  readsInStep: readonly ReadRecord[],
  lineages: Lineages,
): readonly Violation[] {
  const forced = lineages.truth.epochs.filter(({ begin }) => begin === 'forced');
  const forcedAt = Math.min(...forced.map(({ openedAt }) => openedAt));
  const reads = readsInStep.filter(({ endedAt }) => endedAt! < forcedAt);
  const misses = records.filter((record) => isProtectedMiss(record) && record.endedAt! < forcedAt);
  const mutations = records.filter(isMutation).filter(mayBeStored);
  return [
    ...(forced.length === 0 ? [...lostWrites(mutations, lineages), ...lostPositions(reads, lineages)] : []),
    ...anomalies([...mutations.map(operationOfMutation), ...[...reads, ...misses].map(operationOfRead)]),
  ];
}

function lostWrites(mutations: readonly MutationRecord[], lineages: Lineages): readonly Violation[] {
  const survives = ({ value, position }: MutationRecord): boolean =>
    value === null
      ? position === null || lineages.survives(position)
      : lineages.lsnOfValue(value) !== undefined;
  return mutations
    .filter((record) => isProtected(record) && !survives(record))
    .map((record) =>
      violation(
        'protected-write-lost',
        `it was acknowledged at ack=${record.ackAsked}, and is not in the log: ${describeRecord(record)}`,
        record,
      ),
    );
}

function lostPositions(reads: readonly ReadRecord[], lineages: Lineages): readonly Violation[] {
  return reads
    .filter(({ position }) => position !== null && !lineages.survives(position))
    .map((read) =>
      violation('position-in-step-lost', `its position is not in the log: ${describeRecord(read)}`, read),
    );
}

function anomalies(operations: readonly RegisterOperation<HistoryRecord>[]): readonly Violation[] {
  return [...Map.groupBy(operations, ({ source }) => source.key)].flatMap(([key, ofKey]) =>
    findRegisterAnomalies(ofKey).map(({ reason, sources }) =>
      violation('stale-in-step', `${key}: ${reason}: ${sources.map(describeRecord).join('; ')}`, ...sources),
    ),
  );
}

function operationOfMutation(record: MutationRecord): RegisterOperation<HistoryRecord> {
  const isCertain = isProtected(record);
  const end = isCertain ? record.endedAt! : Number.POSITIVE_INFINITY;
  return { kind: 'write', value: record.value, start: record.invokedAt, end, isCertain, source: record };
}

function operationOfRead(record: HistoryRecord): RegisterOperation<HistoryRecord> {
  const { value, invokedAt, endedAt } = record;
  return { kind: 'read', value, start: invokedAt, end: endedAt!, isCertain: true, source: record };
}
