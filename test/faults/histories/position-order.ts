/**
 * The positions of writes agree with time: no LSN is given twice, and a write that ended before another began
 * has the lower one. That holds within each epoch, lost ones too, and along the surviving history.
 */
import type { Position } from '../../../lib/protocol/position.ts';
import { describeRecord, violation } from './describe-record.ts';
import type { MutationRecord, Violation, ViolationCode } from './history-record.ts';
import { LatestEnded } from './latest-ended.ts';

export interface PositionedWrite {
  readonly record: MutationRecord;
  readonly position: Position;
  /** Infinity where it is not certain that it took effect before it was answered. */
  readonly end: number;
}

export function checkPositionOrder(
  writes: readonly PositionedWrite[],
  survives: (position: Position) => boolean,
): readonly Violation[] {
  const lines = Map.groupBy(writes, ({ position }) => `epoch ${position.epochNumber}.${position.epochTag}`);
  lines.set(
    'the surviving history',
    writes.filter(({ position }) => survives(position)),
  );
  // A pair that is found in its epoch and in the surviving history is still one violation.
  const violations = new Map<string, Violation>();
  const report = (code: ViolationCode, reason: string, ...pair: readonly MutationRecord[]): void => {
    const message = `${reason}: ${pair.map(describeRecord).join('; ')}`;
    violations.set(pair.map(({ id }) => id).join(), violation(code, message, ...pair));
  };
  for (const [name, ofLine] of lines) {
    const byLsn = new Map<number, MutationRecord>();
    const latest = latestEnded(ofLine);
    for (const { record, position } of ofLine) {
      const other = byLsn.get(position.lsn);
      if (other !== undefined) report('reused-position', `in ${name} both have one LSN`, other, record);
      byLsn.set(position.lsn, record);
      const before = latest.before(record.invokedAt);
      if (before !== undefined && before.lsn > position.lsn) {
        const reason = `in ${name} the first has the higher LSN though it ended before the second began`;
        report('reordered-writes', reason, before.item.record, record);
      }
    }
  }
  return [...violations.values()];
}

export function latestEnded(writes: readonly PositionedWrite[]): LatestEnded<PositionedWrite> {
  const latest = new LatestEnded<PositionedWrite>();
  const ended = writes.filter(({ end }) => end !== Infinity).sort((a, b) => a.end - b.end);
  for (const write of ended) latest.add({ endedAt: write.end, lsn: write.position.lsn, item: write });
  return latest;
}
