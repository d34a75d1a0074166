/**
 * Decides whether this node has reached a log position that a client sent, may still reach it, or never will.
 * The function is pure.
 */
import type { EpochHistory } from '../protocol/epoch-history.ts';
import type { Position } from '../protocol/position.ts';

export type PositionVerdict =
  /** This node has reached the position: reads on this node see every write up to the position. */
  | 'reached'
  /**
   * This node has not reached the position, but may reach it later. For example, the position may be further
   * ahead in the log, or belong to an epoch that this node doesn't know yet.
   */
  | 'possible'
  /** This node will never reach the position. For example, a failover has discarded the write. */
  | 'lost';

export function judgePosition(
  position: Position,
  log: { readonly history: EpochHistory; readonly visibleLsn: number },
): PositionVerdict {
  const { history, visibleLsn } = log;
  if (position.lsn === 0) return 'reached';
  const own = history.epochs.find((epoch) => epoch.number === position.epochNumber);
  if (own === undefined) return position.epochNumber > (history.current?.number ?? 0) ? 'possible' : 'lost';
  // The position's epoch has the same number as this node's epoch `own`, but a different id. That happens if
  // two nodes were promoted independently. Only one of the two epochs can survive:
  // - If `own` is still the current epoch, the other one may yet win.
  // - If a later epoch follows `own`, then `own` has won, and the position is lost.
  if (!own.id.startsWith(position.epochTag)) return own.lastLsn === null ? 'possible' : 'lost';
  if (position.lsn < own.firstLsn) return 'lost';
  if (own.lastLsn !== null && position.lsn > own.lastLsn) return 'lost';
  return position.lsn <= visibleLsn ? 'reached' : 'possible';
}
