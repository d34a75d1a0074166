/** Selects the log objects that hold a range of LSNs. Objects may overlap, and may outlast their epoch. */
import type { EpochHistory } from '../protocol/epoch-history.ts';
import type { ArchiveObject, LogObject } from './format/object-names.ts';

/** A log object with frames on the line of history. */
export interface LineLogObject extends LogObject {
  /** The last LSN that counts. It is below `lastLsn` if a failover has cut the later frames off. */
  readonly throughLsn: number;
}

/** Returns true if all frames of an object are on the line. Otherwise its time may be that of a lost frame. */
export function isUncut({ lastLsn, throughLsn }: LineLogObject): boolean {
  return lastLsn === throughLsn;
}

/** Returns the log objects that have frames in `history`, ordered by their first LSN. */
export function logOnLine(objects: readonly ArchiveObject[], history: EpochHistory): LineLogObject[] {
  const epochs = new Map(history.epochs.map((epoch) => [epoch.id, epoch]));
  const log: LineLogObject[] = [];
  for (const object of objects) {
    const epoch = epochs.get(object.epoch.id);
    if (object.kind !== 'log' || epoch === undefined) continue;
    const throughLsn = Math.min(object.lastLsn, epoch.lastLsn ?? Infinity);
    if (object.firstLsn <= throughLsn) log.push({ ...object, throughLsn });
  }
  return log.sort((one, other) => one.firstLsn - other.firstLsn);
}

/**
 * Returns the fewest objects that hold the log after `afterLsn` without a hole. The result ends with the
 * object that reaches `throughLsn`, or else at the first hole.
 * @param log the objects to choose from, ordered by their first LSN.
 */
export function coverLog(
  log: readonly LineLogObject[],
  afterLsn: number,
  throughLsn = Infinity,
): LineLogObject[] {
  const cover: LineLogObject[] = [];
  let index = 0;
  for (let coveredLsn = afterLsn; coveredLsn < throughLsn;) {
    let furthest: LineLogObject | undefined;
    for (; index < log.length && log[index]!.firstLsn <= coveredLsn + 1; index += 1) {
      if (log[index]!.throughLsn > (furthest?.throughLsn ?? coveredLsn)) furthest = log[index];
    }
    if (furthest === undefined) break;
    cover.push(furthest);
    coveredLsn = furthest.throughLsn;
  }
  return cover;
}
