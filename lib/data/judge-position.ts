/** Decides whether a position from a client is in this node's history. The function is pure. */
import type { EpochHistory } from '../protocol/epoch-history.ts';
import type { Position } from '../protocol/position.ts';

export type PositionVerdict =
  /** Reads on this node show the position. */
  | 'reached'
  /** The position may still arrive, later in this history or in an epoch that this node doesn't know yet. */
  | 'possible'
  /** The position can never arrive, because this history continued without it. */
  | 'lost';

export function judgePosition(
  position: Position,
  log: { readonly history: EpochHistory; readonly visibleLsn: number },
): PositionVerdict {
  const { history, visibleLsn } = log;
  if (position.lsn === 0) return 'reached';
  const own = history.epochs.find((epoch) => epoch.number === position.epochNumber);
  if (own === undefined) return position.epochNumber > (history.current?.number ?? 0) ? 'possible' : 'lost';
  // Two open epochs have the same number. Either may survive, until a promotion decides between them.
  if (!own.id.startsWith(position.epochTag)) return own.lastLsn === null ? 'possible' : 'lost';
  if (position.lsn < own.firstLsn) return 'lost';
  if (own.lastLsn !== null && position.lsn > own.lastLsn) return 'lost';
  return position.lsn <= visibleLsn ? 'reached' : 'possible';
}
