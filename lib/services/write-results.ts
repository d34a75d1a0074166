/**
 * Converts the conditions and results of writes between two forms. The group commit identifies a write by its
 * LSN. Clients identify a write by its position, which is an epoch and an LSN.
 */
import { ShiplogError, expectedError, unreachable } from '../base/errors.ts';
import type { AckLevel, ReachedAck } from '../protocol/ack-level.ts';
import type { CountRefusal } from '../protocol/increment.ts';
import { POSITION_ZERO, type Position, formatPosition, isLater } from '../protocol/position.ts';
import type { Engine } from '../storage/engine.ts';
import type { CommitCondition, CommitOutcome, FinalOutcome } from '../write/commit-request.ts';
import type { BatchResult, BatchWriteOutcome, Refused, WriteCondition, WriteResult } from './write-api.ts';

const ABSENT: BatchWriteOutcome = { outcome: 'absent' };

export function commitCondition(
  { ifMatch, ifNoneMatch, ifAbsentSince }: WriteCondition,
  key: string,
  engine: Engine,
): CommitCondition | undefined {
  if (ifAbsentSince !== undefined) return absenceCondition(key, ifAbsentSince, engine);
  if (ifMatch === undefined && ifNoneMatch === undefined) return undefined;
  const names = (list: '*' | readonly Position[], lsn: number | null): boolean => {
    if (lsn === null) return false;
    if (list === '*') return true;
    const current = formatPosition(engine.history.positionOf(lsn));
    return list.some((position) => formatPosition(position) === current);
  };
  return (lsn) =>
    (ifMatch === undefined || names(ifMatch, lsn)) && (ifNoneMatch === undefined || !names(ifNoneMatch, lsn));
}

export function absenceCondition(key: string, since: Position, engine: Engine): CommitCondition {
  return (lsn, hasUnsyncedWrite = false) =>
    lsn === null && !hasUnsyncedWrite && !isLater(absentSince(key, engine), since);
}

/** For a missing key, returns a position after which the key has not been written. */
export function absentSince(key: string, { history, table }: Engine): Position {
  return history.positionOf(table.absentSinceLsn(key));
}

export function hasWritten(result: FinalOutcome): boolean {
  return result.outcome === 'written' && result.lsns.some((lsn) => lsn !== null);
}

/** Converts the outcome of a write of one key. */
export function resultOf(
  result: Exclude<CommitOutcome, { readonly outcome: 'not-counted' }>,
  ack: ReachedAck,
  engine: Engine,
): WriteResult {
  const { history } = engine;
  switch (result.outcome) {
    case 'accepted':
      return result.isWritten[0] ? writtenResult(null, ack, result.counts?.get(0)) : { outcome: 'absent' };
    case 'written': {
      if (result.lsns[0] === null) return { outcome: 'absent', ...refusalOf(result, engine) };
      const written = writtenResult(history.positionOf(result.endLsn), ack, result.counts?.get(0));
      return result.isReplayed ? { ...written, isReplayed: true } : written;
    }
    case 'precondition-failed':
      return {
        outcome: 'precondition-failed',
        current: result.currentLsn === null ? null : history.positionOf(result.currentLsn),
        ...refusalOf(result, engine),
      };
    default:
      return unreachable(result);
  }
}

/** This function uses plain literals, because an object spread takes several times as long. */
function writtenResult(position: Position | null, ack: ReachedAck, count: string | undefined): WriteResult {
  return count === undefined
    ? { outcome: 'written', position, ack }
    : { outcome: 'written', position, ack, count };
}

export function batchResultOf(
  result: Exclude<CommitOutcome, { readonly outcome: 'not-counted' }>,
  ack: ReachedAck,
  engine: Engine,
): BatchResult {
  const { history } = engine;
  switch (result.outcome) {
    case 'accepted':
      return {
        outcome: 'written',
        position: null,
        ack,
        results: result.isWritten.map((isWritten, index) =>
          isWritten ? writtenAt(null, result.counts?.get(index)) : ABSENT,
        ),
      };
    case 'written':
      return {
        outcome: 'written',
        position: history.positionOf(result.endLsn),
        ack,
        results: result.lsns.map((lsn, index) =>
          lsn === null ? ABSENT : writtenAt(history.positionOf(lsn), result.counts?.get(index)),
        ),
        ...replayOf(result),
      };
    case 'precondition-failed':
      return {
        outcome: 'precondition-failed',
        index: result.index,
        current: result.currentLsn === null ? null : history.positionOf(result.currentLsn),
        ...refusalOf(result, engine),
      };
    default:
      return unreachable(result);
  }
}

function writtenAt(position: Position | null, count: string | undefined): BatchWriteOutcome {
  return count === undefined ? { outcome: 'written', position } : { outcome: 'written', position, count };
}

/**
 * Returns the details of a refused write. The field `decidedAt` is the log position at which the node refused
 * the write. The field is left out unless reads can already see a later position.
 *
 * A client that fails to take a lock needs `decidedAt`. It watches the lock's key from that position, so that
 * it cannot miss the release of the lock.
 */
function refusalOf(result: FinalOutcome, { history, visibleLsn }: Engine): Refused {
  const isOvertaken = result.endLsn < visibleLsn;
  return { ...(isOvertaken && { decidedAt: history.positionOf(result.endLsn) }), ...replayOf(result) };
}

function replayOf({ isReplayed }: { readonly isReplayed?: true }): { readonly isReplayed?: true } {
  return isReplayed === undefined ? {} : { isReplayed };
}

/**
 * Returns the error for a refused increment.
 * @param extra the increment's index and key, if it is part of a batch.
 */
export function notCounted(
  { code, message, retryAfterS }: CountRefusal,
  extra?: { readonly operation: number; readonly key: string },
): ShiplogError {
  const where =
    extra === undefined
      ? ''
      : `nothing is written: operation ${extra.operation} (the first is 0) can't be carried out, `;
  // Omit the stack trace, because it is costly to capture and this error is common. For example, a client
  // that uses a counter as a rate limiter is refused all the time.
  return expectedError(code, where + message, {
    ...(retryAfterS !== undefined && { retryAfterS }),
    ...(extra !== undefined && { extra }),
  });
}

/** Describes a write whose response is held back until enough replicas have stored the log through `lsn`. */
export interface AwaitedAck {
  readonly lsn: number;
  readonly level: AckLevel;
  readonly timeoutMs: number;
  /**
   * True if the write was carried out. False if it was refused, for example because its condition failed. A
   * refusal waits for replicas too, because it depends on earlier writes that a failover could still lose.
   */
  readonly isWritten: boolean;
}

export function ackTimeout(
  engine: Engine | undefined,
  { lsn, level, timeoutMs, isWritten }: AwaitedAck,
): ShiplogError {
  const position = formatPosition(engine?.history.positionOf(lsn) ?? POSITION_ZERO);
  const what = isWritten
    ? `the write is stored at ${position}, but`
    : `nothing was written; the answer rests on this node's data at ${position}, for which`;
  return new ShiplogError('ack-timeout', `${what} ack=${level} was not confirmed within ${timeoutMs} ms`, {
    extra: { position, outcome: isWritten ? 'written' : 'not-written' },
  });
}
