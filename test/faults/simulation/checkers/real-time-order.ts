/**
 * Check 1: positions agree with time.
 * - The writes pass `checkPositionOrder`. Where an answer told no position, the log does.
 * - What was told is where the log has it.
 * - A primary shows at least the last write of its own history that had ended before the read began. (Of
 *   its own: an old primary that was cut off knows nothing of its successor's.)
 * - A read with `min` shows a history that includes `min`.
 */
import { formatPosition } from '../../../../lib/protocol/position.ts';
import type {
  CheckReport,
  HistoryRecord,
  MutationRecord,
  ReadRecord,
  Violation,
} from '../../histories/history-record.ts';
import type { OpenedEpoch } from '../history-truth.ts';
import { describeRecord, violation } from '../../histories/describe-record.ts';
import type { LatestEnded } from '../../histories/latest-ended.ts';
import { type PositionedWrite, checkPositionOrder, latestEnded } from '../../histories/position-order.ts';
import type { Lineages } from './lineages.ts';
import { isAnsweredRead, isMutation, isStored, mayBeStored } from '../../histories/mutation.ts';

export function checkRealTimeOrder(records: readonly HistoryRecord[], lineages: Lineages): CheckReport {
  const writes = records.filter(isMutation).flatMap((record) => positionedWrite(record, lineages));
  const reads = records.filter(isAnsweredRead).filter(({ position }) => position !== null);
  const violations = [
    ...writes.flatMap((write) => misplaced(write, lineages)),
    ...checkPositionOrder(writes, (position) => lineages.survives(position)),
    ...stalePrimaryReads(reads, writes, lineages),
    ...reads.flatMap((read) => belowMin(read, lineages)),
  ];
  return { checkedCount: writes.length, violations };
}

function positionedWrite(record: MutationRecord, lineages: Lineages): readonly PositionedWrite[] {
  if (!mayBeStored(record)) return [];
  const end = isStored(record) ? (record.endedAt ?? Infinity) : Infinity;
  if (record.position !== null) return [{ record, position: record.position, end }];
  const lsn = record.value === null ? undefined : lineages.lsnOfValue(record.value);
  return lsn === undefined ? [] : [{ record, position: lineages.positionOf(lineages.at(lsn)!), end }];
}

function misplaced({ record, position }: PositionedWrite, lineages: Lineages): readonly Violation[] {
  if (lineages.epochOf(position) === undefined) {
    return [
      violation(
        'misplaced-write',
        `no epoch that was ever opened has the position of ${describeRecord(record)}`,
        record,
      ),
    ];
  }
  const lsn = record.value === null ? undefined : lineages.lsnOfValue(record.value);
  if (lsn !== undefined) {
    const found = lineages.positionOf(lineages.at(lsn)!);
    if (formatPosition(found) !== formatPosition(position)) {
      return [
        violation(
          'misplaced-write',
          `the log has it at ${formatPosition(found)}: ${describeRecord(record)}`,
          record,
        ),
      ];
    }
    return [];
  }
  if (!lineages.survives(position)) return [];
  const operation = lineages.at(position.lsn)?.operation;
  if (record.kind === 'delete' && operation?.kind === 'delete' && operation.key === record.key) return [];
  return [
    violation(
      'misplaced-write',
      `the log has ${operation === undefined ? 'nothing' : `a ${operation.kind}`} of another write ` +
        `there: ${describeRecord(record)}`,
      record,
    ),
  ];
}

function stalePrimaryReads(
  reads: readonly ReadRecord[],
  writes: readonly PositionedWrite[],
  lineages: Lineages,
): readonly Violation[] {
  const latestByEpoch = new Map<OpenedEpoch, LatestEnded<PositionedWrite>>();
  const missedIn = (term: OpenedEpoch, read: ReadRecord): MutationRecord | undefined => {
    let latest = latestByEpoch.get(term);
    if (latest === undefined) {
      latest = latestEnded(
        writes.filter(({ position }) => lineages.includes(lineages.endOf(term), position)),
      );
      latestByEpoch.set(term, latest);
    }
    const before = latest.before(read.invokedAt)?.item;
    return before === undefined || lineages.includes(read.position!, before.position)
      ? undefined
      : before.record;
  };
  return reads.flatMap((read) => {
    const missed =
      read.role === 'primary' ? termsDuring(read, lineages).map((term) => missedIn(term, read)) : [];
    // It may have opened an epoch while the read was under way, and may have answered before or after.
    if (missed.length === 0 || missed.includes(undefined)) return [];
    return [
      violation(
        'stale-read',
        'the primary does not show a write that had ended before the read began: ' +
          `${describeRecord(missed[0]!)}; ${describeRecord(read)}`,
        missed[0]!,
        read,
      ),
    ];
  });
}

/**
 * The epochs that this node may have ruled in when it answered: the last it had opened before, and any
 * since.
 */
function termsDuring(read: ReadRecord, lineages: Lineages): readonly OpenedEpoch[] {
  const opened = lineages.truth.epochs
    .filter(({ nodeId, openedAt }) => nodeId === read.nodeId && openedAt < read.endedAt!)
    .sort((a, b) => a.openedAt - b.openedAt);
  const lastBefore = opened.findLastIndex(({ openedAt }) => openedAt < read.invokedAt);
  return opened.slice(Math.max(0, lastBefore));
}

function belowMin(read: ReadRecord, lineages: Lineages): readonly Violation[] {
  const { minPosition, position } = read;
  if (minPosition === null || lineages.includes(position!, minPosition)) return [];
  return [
    violation(
      'stale-read',
      `the history that was shown does not include the min that was asked for: ${describeRecord(read)}`,
      read,
    ),
  ];
}
