/**
 * What the outcome of a write or delete says about its effect. Every checker asks here, so that they agree.
 */
import { describeRecord } from './describe-record.ts';
import type { HistoryRecord, MutationRecord, ReadRecord } from './history-record.ts';

export function isMutation(record: HistoryRecord): record is MutationRecord {
  return record.kind !== 'read';
}

/** A read that was answered with data: a value, or that there is none. */
export function isAnsweredRead(record: HistoryRecord): record is ReadRecord {
  return record.kind === 'read' && (record.outcome === 'ok' || record.outcome === 'not-found');
}

/** The client was told that it is durable on the primary. `memory` promises nothing. */
export function isStored(record: MutationRecord): boolean {
  return record.outcome === 'ack-timeout' || (record.outcome === 'ok' && record.ackReached !== 'memory');
}

/** The write was acknowledged at `step` or more. With an arbiter, no failover may lose it. */
export function isProtected(record: HistoryRecord): boolean {
  return record.outcome === 'ok' && asksForReplicas(record);
}

/** The delete found nothing at `step` or more. With an arbiter, that answer is up to date. */
export function isProtectedMiss(record: HistoryRecord): boolean {
  return record.outcome === 'not-found' && asksForReplicas(record);
}

function asksForReplicas(record: HistoryRecord): boolean {
  return isMutation(record) && record.ackAsked !== 'local' && record.ackAsked !== 'memory';
}

/** It may be in the log, now or later. */
export function mayBeStored(record: MutationRecord): boolean {
  return record.outcome !== 'failed' && record.outcome !== 'not-found';
}

/** On how many replicas it was confirmed. */
export function confirmations(record: MutationRecord): number {
  return record.outcome === 'ok' && typeof record.ackReached === 'number' ? record.ackReached : 0;
}

/** Says why `key` must not show the value of this write. Returns undefined if it may. */
export function phantomReason(key: string, write: MutationRecord | undefined): string | undefined {
  if (write === undefined) return 'nobody ever sent this value';
  if (write.key !== key) return `this value was sent for another key (${describeRecord(write)})`;
  if (write.outcome === 'failed') return `this write was refused (${describeRecord(write)})`;
  return undefined;
}
