/** A history in which too few operations succeeded looks like peace, and proves nothing. */
import { violation } from './describe-record.ts';
import type { HistoryRecord, Violation } from './history-record.ts';

export function checkSuccess(records: readonly HistoryRecord[], shareMin = 0.8): readonly Violation[] {
  if (records.length === 0) return [violation('empty-check', 'there was not a single operation')];
  const succeeded = records.filter(({ outcome }) => outcome === 'ok' || outcome === 'not-found').length;
  if (succeeded >= shareMin * records.length) return [];
  const outcomes = [...Map.groupBy(records, ({ outcome }) => outcome)];
  return [
    violation(
      'too-many-failures',
      `${succeeded} of ${records.length} operations succeeded, ` +
        `at least ${Math.ceil(shareMin * records.length)} have to: ` +
        outcomes.map(([outcome, { length }]) => `${length} ${outcome}`).join(', '),
    ),
  ];
}

/** @throws Error if too few of the records succeeded. Its message begins with `subject`. */
export function requireSuccess(subject: string, records: readonly HistoryRecord[]): void {
  const [found] = checkSuccess(records);
  if (found !== undefined) throw new Error(`${subject}: ${found.message}`);
}
