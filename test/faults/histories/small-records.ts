/**
 * Records for the tests of the checkers, written so that one can read them:
 *
 *   write('a', 'v1', [1, 2], '1.aaaa-2')    began at event 1, ended at event 2
 */
import { type Position, parsePosition } from '../../../lib/protocol/position.ts';
import type { HistoryRecord, MutationRecord, ReadRecord, Violation } from './history-record.ts';

/** Event numbers of beginning and end. */
type Span = readonly [number, number | null];

export function at(text: string): Position {
  const position = parsePosition(text);
  if (position === undefined) throw new Error(`${text} is no position`);
  return position;
}

export function write(
  key: string,
  value: string,
  span: Span,
  position: string | null,
  more: Partial<MutationRecord> = {},
): MutationRecord {
  return {
    ...common(key, span),
    kind: 'write',
    value,
    outcome: span[1] === null ? 'unknown' : 'ok',
    ackAsked: 'local',
    ackReached: span[1] === null ? null : 'local',
    position: position === null ? null : at(position),
    ...more,
  };
}

export function del(
  key: string,
  span: Span,
  position: string | null,
  more: Partial<MutationRecord> = {},
): MutationRecord {
  return { ...write(key, '', span, position), kind: 'delete', value: null, ...more };
}

/** Sent together, by one client. */
export function batch(...members: readonly MutationRecord[]): readonly MutationRecord[] {
  const { id, clientId } = members[0]!;
  return members.map((member, index) => ({ ...member, clientId, batch: { id, index } }));
}

/** By the primary n1, unless told otherwise. */
export function read(
  key: string,
  value: string | null,
  span: Span,
  position: string,
  more: Partial<ReadRecord> = {},
): ReadRecord {
  return {
    ...common(key, span),
    kind: 'read',
    value,
    outcome: value === null ? 'not-found' : 'ok',
    role: 'primary',
    position: at(position),
    keyPosition: null,
    ...more,
  };
}

export function codesOf(violations: readonly Violation[]): readonly string[] {
  return violations.map(({ code }) => code);
}

/** The id is the event at which it began, so that a test can name it; each is of a client of its own. */
function common(
  key: string,
  [invokedAt, endedAt]: Span,
): Pick<HistoryRecord, 'id' | 'clientId' | 'nodeId' | 'key' | 'invokedAt' | 'endedAt' | 'minPosition'> {
  return {
    id: invokedAt,
    clientId: `c${invokedAt}`,
    nodeId: 'n1',
    key,
    invokedAt,
    endedAt,
    minPosition: null,
  };
}
