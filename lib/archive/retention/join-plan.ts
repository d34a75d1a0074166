/**
 * Decides which small log objects to join. A primary uploads 8,640 objects a day by default. Joined by the
 * hour, a week of them fits into one page of a listing, and a restore makes hundreds of times fewer requests.
 */
import type { Snapshot } from '../catalog.ts';
import type { LogObject } from '../format/object-names.ts';

/** A larger object costs more to upload again than its request costs a restore. */
const SMALL_BYTES_MAX = 256 * 1024;

export interface JoinFacts {
  /** The log objects that no other one contains, ordered by LSN. */
  readonly log: readonly LogObject[];
  readonly snapshots: readonly Snapshot[];
  readonly nowMs: number;
  readonly periodMs: number;
}

/**
 * Returns the runs of objects to join, ordered by LSN. A run has one epoch, one period and no hole. It ends
 * at a snapshot, so that the log before that snapshot can expire with whole objects.
 */
export function planJoins(facts: JoinFacts): LogObject[][] {
  const { log, nowMs, periodMs } = facts;
  const runs: LogObject[][] = [];
  for (const object of log) {
    const run = runs.at(-1);
    if (run !== undefined && continues(run.at(-1)!, object, facts)) run.push(object);
    else runs.push([object]);
  }
  const isLastRunGrowing = Math.floor((log.at(-1)?.wallMs ?? 0) / periodMs) >= Math.floor(nowMs / periodMs);
  if (isLastRunGrowing) runs.pop();
  return runs.filter((run) => run.length > 1);
}

function continues(previous: LogObject, next: LogObject, { snapshots, periodMs }: JoinFacts): boolean {
  return (
    Math.max(previous.sizeBytes, next.sizeBytes) <= SMALL_BYTES_MAX &&
    previous.epoch.id === next.epoch.id &&
    previous.lastLsn + 1 >= next.firstLsn &&
    Math.floor(previous.wallMs / periodMs) === Math.floor(next.wallMs / periodMs) &&
    !snapshots.some(({ lsn }) => previous.firstLsn <= lsn && lsn <= previous.lastLsn)
  );
}
