/**
 * Check 8: in the history that survives, a counter is the number of increments that were answered, and at
 * most those more of which their client does not know: those without an idempotency key. With one, an
 * increment happens once, however often it was sent.
 */
import { type Position, formatPosition } from '../../../../lib/protocol/position.ts';
import type { Violation } from '../../histories/history-record.ts';
import type { HistoryTruth } from '../history-truth.ts';
import { violation } from '../../histories/describe-record.ts';
import { asText } from '../../../support/as-text.ts';

export const COUNTER_PREFIX = 'count/';

/** Other checks leave them out: their values are not unique. */
export function isCounter(key: string): boolean {
  return key.startsWith(COUNTER_PREFIX);
}

export type CountRecord = { readonly key: string; readonly attempts: number } & (
  | { readonly outcome: 'ok'; readonly position: Position; readonly count: string }
  | { readonly outcome: 'unknown' }
);

export function checkCounts(
  records: readonly CountRecord[],
  { log }: Pick<HistoryTruth, 'log'>,
): readonly Violation[] {
  const violations: Violation[] = [];
  for (const [key, own] of Map.groupBy(records, (record) => record.key)) {
    const puts = log.flatMap(({ lsn, operation }) =>
      operation.kind === 'put' && operation.key === key ? [{ lsn, value: asText(operation.value) }] : [],
    );
    for (const [index, { lsn, value }] of puts.entries()) {
      if (value !== String(index + 1)) {
        violations.push(
          violation('wrong-count', `increment ${index + 1} of ${key} has made it ${value}, at LSN ${lsn}`),
        );
      }
    }
    const survivors = own.filter(
      (record) =>
        record.outcome === 'ok' &&
        log[record.position.lsn - 1]?.epochId.startsWith(record.position.epochTag) === true,
    ) as Extract<CountRecord, { outcome: 'ok' }>[];
    for (const { position, count } of survivors) {
      const { operation } = log[position.lsn - 1]!;
      if (operation.kind !== 'put' || operation.key !== key || operation.value !== count) {
        violations.push(
          violation(
            'wrong-count',
            `${key} was answered as ${count} at ${formatPosition(position)}, ` +
              `where the log has ${JSON.stringify(operation)}`,
          ),
        );
      }
    }
    const places = new Set(survivors.map(({ position }) => position.lsn));
    if (places.size < survivors.length) {
      violations.push(
        violation(
          'wrong-count',
          `${survivors.length} increments of ${key} were answered, at only ${places.size} positions`,
        ),
      );
    }
    const unknownCount = own.filter(({ outcome }) => outcome === 'unknown').length;
    if (puts.length < places.size || puts.length > places.size + unknownCount) {
      violations.push(
        violation(
          'wrong-count',
          `${key} is ${puts.length} in the end; ${places.size} increments were answered, ` +
            `and of ${unknownCount} nothing is known`,
        ),
      );
    }
  }
  return violations;
}
