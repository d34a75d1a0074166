/**
 * Judges undos against the surviving log. Each undo has a prefix of its own, so the end of the log shows its
 * result.
 *
 * - A key that a client wrote after the mistake keeps that value.
 * - After an acknowledged undo, every other key is as it was before the mistake.
 * - After any other undo, such a key is either as before the mistake, or as after it.
 */
import type { Violation } from '../../histories/history-record.ts';
import type { LoggedOperation } from '../history-truth.ts';
import type { Position } from '../../../../lib/protocol/position.ts';
import { labelOf } from '../value-label.ts';
import { violation } from '../../histories/describe-record.ts';

export const UNDO_PREFIX = 'undo/';
/** Only the writes after a mistake have this value. */
export const LATER_VALUE = 'later';

export interface UndoRecord {
  readonly prefix: string;
  readonly to: Position;
  readonly until: Position;
  /** True if a primary has reported the undo as done, at `ack=step`. */
  readonly isDone: boolean;
}

export function isUndone(key: string): boolean {
  return key.startsWith(UNDO_PREFIX);
}

export function checkUndos(
  undos: readonly UndoRecord[],
  log: readonly LoggedOperation[],
): readonly Violation[] {
  return undos.flatMap(({ prefix, to, until, isDone }) =>
    [...Map.groupBy(writesBelow(prefix, log), ({ key }) => key)].flatMap(([key, writes]) => {
      const valueAt = (atLsn: number): string | null =>
        writes.findLast(({ lsn }) => lsn <= atLsn)?.value ?? null;
      const undone = isDone ? [valueAt(to.lsn)] : [valueAt(to.lsn), valueAt(until.lsn)];
      const expected = writes.some(({ value }) => value === LATER_VALUE) ? [LATER_VALUE] : undone;
      const found = valueAt(Infinity);
      if (expected.includes(found)) return [];
      const message = `${key} is ${found} after an undo to LSN ${to.lsn}, expected ${expected.map(String).join(' or ')}`;
      return [violation('wrong-undo', message)];
    }),
  );
}

interface Write {
  readonly lsn: number;
  readonly key: string;
  /** A delete has the value null. */
  readonly value: string | null;
}

function writesBelow(prefix: string, log: readonly LoggedOperation[]): readonly Write[] {
  return log.flatMap(({ lsn, operation }) =>
    (operation.kind === 'put' || operation.kind === 'delete') && operation.key.startsWith(prefix)
      ? [{ lsn, key: operation.key, value: operation.kind === 'put' ? labelOf(operation.value) : null }]
      : [],
  );
}
