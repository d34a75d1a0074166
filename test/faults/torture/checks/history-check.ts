/**
 * Judges what was read against what was written. Pure: no clock, no network.
 *
 * A write is *effective* when it was acknowledged, or was unknown and then seen. Another write of the
 * same key *supersedes* it when it is effective and certainly later: it began after the first had ended,
 * or has a higher LSN in the same epoch. What is read must be a write that nothing supersedes.
 */
import { type Position, formatPosition } from '../../../../lib/protocol/position.ts';
import { describeRecord, showValue } from '../../histories/describe-record.ts';
import type { MutationRecord, ReadRecord } from '../../histories/history-record.ts';
import { phantomReason } from '../../histories/mutation.ts';
import { checkPositionOrder } from '../../histories/position-order.ts';
import type { History } from '../clients/history.ts';

/** What one node shows for one key. */
export interface Reading {
  readonly key: string;
  /** Null where there is no such key. */
  readonly value: string | null;
  /** Position of the key's last write, where the node told it. */
  readonly position: Position | null;
}

export interface Finding {
  /**
   * lost: an effective write is gone, or a client is told so. stale: an older value is there instead of it.
   * unsynced: a 200 left before the sync that covers its write. phantom: a value that nobody sent, or
   * that was refused. misplaced: a write with a wrong position. different: the nodes, or a node and its
   * log, do not hold the same. late: nothing is wrong but the time it took. held-twice: two clients had the
   * same lock. client-error: a call of the JavaScript client threw, or a gateway closed a connection.
   */
  readonly kind:
    | 'lost'
    | 'stale'
    | 'unsynced'
    | 'phantom'
    | 'misplaced'
    | 'different'
    | 'late'
    | 'held-twice'
    | 'client-error';
  readonly key: string;
  readonly detail: string;
}

/** @throws Error if there are no readings, because an empty check proves nothing. */
export function checkReadings(
  node: string,
  readings: readonly Reading[],
  history: History,
): readonly Finding[] {
  if (readings.length === 0) throw new Error('no key was read: an empty check proves nothing');
  return readings
    .flatMap((reading) => checkReading(reading, history.writesOf(reading.key)) ?? [])
    .map((finding) => ({ ...finding, detail: `on ${node}: ${finding.detail}` }));
}

/** @param writes all writes of that key, whatever became of them. */
export function checkReading(reading: Reading, writes: readonly MutationRecord[]): Finding | undefined {
  const { key, value } = reading;
  if (value === null) return checkAbsence(key, writes);
  const write = writes.find((each) => each.value === value);
  const wrong = checkSource(reading, write);
  if (wrong !== undefined || !isSuperseded(write!, latestOf(writes))) return wrong;
  const later = writes.findLast((other) => isSuperseded(write!, latestOf([other])));
  return {
    kind: 'stale',
    key,
    detail: `${showValue(value)} is there, but ${describeRecord(later!)} came after it`,
  };
}

/**
 * A read whose `min` is a write of the same key must show that write or a later one, on any node. A read
 * without an answer is not wrong.
 * @param writes all writes of that key, in one history that nothing was cut off from. None is a delete
 *   that began before the read ended.
 */
export function checkSessionRead(read: ReadRecord, writes: readonly MutationRecord[]): Finding | undefined {
  const { key, value, outcome, keyPosition: position, minPosition } = read;
  const found = (kind: Finding['kind'], reason: string): Finding => ({
    kind,
    key,
    detail: `${reason}: ${describeRecord(read)}`,
  });
  if (outcome === 'unknown' || outcome === 'not-reached') return undefined;
  if (outcome === 'failed') return found('different', 'the status of the answer fits no read');
  if (outcome !== 'ok') return found('lost', "the node denies the reader's own write");
  const wrong = checkSource(
    { key, value, position },
    writes.find((write) => write.value === value),
  );
  if (wrong !== undefined) return found(wrong.kind, wrong.detail);
  if (position === null) return found('misplaced', 'the node did not say which position it showed');
  return position.lsn < minPosition!.lsn
    ? found('stale', `it showed ${formatPosition(position)}`)
    : undefined;
}

/**
 * Checks the order of the effective writes' positions within each epoch.
 * @param isOneHistory true if LSNs must also rise through every change of the primary.
 */
export function checkPositions(
  records: readonly MutationRecord[],
  { isOneHistory }: { readonly isOneHistory: boolean },
): readonly Finding[] {
  const writes = records
    .filter((record) => isEffective(record) && record.position !== null)
    .map((record) => ({ record, position: record.position!, end: record.endedAt ?? Infinity }));
  const violations = checkPositionOrder(writes, () => isOneHistory);
  return violations.map(({ message }) => ({ kind: 'misplaced', key: '', detail: message }));
}

/** Checks that a node may ever show the value of this write, and at this position. */
function checkSource(
  { key, value, position }: Reading,
  write: MutationRecord | undefined,
): Finding | undefined {
  const phantom = (reason: string): Finding => ({
    kind: 'phantom',
    key,
    detail: `${showValue(value)} is shown, but ${reason}`,
  });
  const reason = phantomReason(key, write);
  if (reason !== undefined) return phantom(reason);
  const { seen, position: acknowledged } = write!;
  if (seen === 'set-aside') return phantom('it is in a salvage file');
  if (seen === 'absent') return phantom('it was absent after its round');
  if (
    position === null ||
    acknowledged === null ||
    formatPosition(position) === formatPosition(acknowledged)
  ) {
    return undefined;
  }
  return { kind: 'misplaced', key, detail: `${describeRecord(write!)} is at ${formatPosition(position)}` };
}

function checkAbsence(key: string, writes: readonly MutationRecord[]): Finding | undefined {
  const lastEffective = writes.findLast(isEffective);
  if (lastEffective === undefined) return undefined;
  const latest = latestOf(writes);
  const isDeleted = writes.some(
    (write) => write.value === null && mayHaveHappened(write) && !isSuperseded(write, latest),
  );
  return isDeleted
    ? undefined
    : { kind: 'lost', key, detail: `${describeRecord(lastEffective)} is not there` };
}

function isEffective(write: MutationRecord): boolean {
  return write.seen !== 'set-aside' && (write.outcome === 'ok' || write.seen === 'present');
}

function mayHaveHappened(write: MutationRecord): boolean {
  if (write.seen === 'set-aside' || write.seen === 'absent') return false;
  return write.outcome === 'ok' || write.outcome === 'unknown';
}

/** How late the latest effective write began, and the highest LSN of each epoch. */
interface Latest {
  readonly invokedAt: number;
  readonly lsnByEpoch: ReadonlyMap<string, number>;
}

function latestOf(writes: readonly MutationRecord[]): Latest {
  let invokedAt = Number.NEGATIVE_INFINITY;
  const lsnByEpoch = new Map<string, number>();
  for (const write of writes) {
    if (!isEffective(write)) continue;
    invokedAt = Math.max(invokedAt, write.invokedAt);
    if (write.position === null) continue;
    const epoch = epochOf(write.position);
    lsnByEpoch.set(epoch, Math.max(write.position.lsn, lsnByEpoch.get(epoch) ?? 0));
  }
  return { invokedAt, lsnByEpoch };
}

function isSuperseded(write: MutationRecord, latest: Latest): boolean {
  if (write.endedAt !== null && write.endedAt < latest.invokedAt) return true;
  return (
    write.position !== null && write.position.lsn < (latest.lsnByEpoch.get(epochOf(write.position)) ?? 0)
  );
}

function epochOf({ epochNumber, epochTag }: Position): string {
  return `${epochNumber}.${epochTag}`;
}
