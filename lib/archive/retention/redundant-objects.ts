/** Finds the objects that add nothing to what an archive can restore, however young they are. */
import { type Catalog, isOnLine } from '../catalog.ts';
import {
  type ArchiveObject,
  byLsnAndTime,
  type LogObject,
  manifestName,
  type MarkObject,
} from '../format/object-names.ts';
import { isUncut } from '../log-cover.ts';
import type { RetentionTiming } from './retention-timing.ts';

/** A log object that no other one contains, with the smaller objects that it contains. */
export interface WidestLogObject {
  readonly object: LogObject;
  readonly pieces: readonly LogObject[];
}

/**
 * Sorts the log of the line into the widest objects and their pieces, ordered by LSN. It leaves out damaged
 * objects, and those that a failover has cut.
 *
 * A piece is strictly smaller than its object. So two primaries can't each remove the copy that the other
 * relies on.
 */
export function widestLogObjects({ log }: Catalog, damaged: ReadonlySet<string>): WidestLogObject[] {
  const objects = log
    .filter((object) => isUncut(object) && !damaged.has(object.name))
    .toSorted((one, other) => one.firstLsn - other.firstLsn || other.lastLsn - one.lastLsn);
  const widest: { object: LogObject; pieces: LogObject[] }[] = [];
  for (const object of objects) {
    const last = widest.at(-1);
    if (last !== undefined && isPieceOf(object, last.object)) last.pieces.push(object);
    else widest.push({ object, pieces: [] });
  }
  return widest;
}

/**
 * Returns the parts that have no manifest. It spares those of the newest snapshot on the line, which the
 * primary may still be uploading.
 */
export function orphanedParts({ clusterId, objects, history }: Catalog): ArchiveObject[] {
  const parts = objects.filter((object) => object.kind === 'part');
  const manifests = objects.filter((object) => object.kind === 'manifest');
  const newest = [...parts, ...manifests]
    .filter((object) => isOnLine(object, history))
    .toSorted(byLsnAndTime)
    .at(-1);
  const spared = new Set(manifests.map(({ name }) => name));
  if (newest !== undefined) spared.add(manifestName(clusterId, newest));
  return parts.filter((part) => !spared.has(manifestName(clusterId, part)));
}

/**
 * Returns the marks that a later mark of the same span supersedes. One mark of each recent period stays,
 * because `trustedNowMs` needs them to tell an idle cluster from a clock that has jumped.
 */
export function supersededMarks(
  { marks, gaps }: Catalog,
  nowMs: number,
  { periodMs, doubtMs }: RetentionTiming,
): MarkObject[] {
  const ordered = marks.toSorted(byLsnAndTime);
  return ordered.filter((mark, index) => {
    const next = ordered[index + 1];
    if (next === undefined || next.wallMs < mark.wallMs) return false;
    if (gaps.some(({ afterLsn }) => mark.lsn <= afterLsn && afterLsn < next.lsn)) return false;
    const isSamePeriod = Math.floor(mark.wallMs / periodMs) === Math.floor(next.wallMs / periodMs);
    return isSamePeriod || next.wallMs <= nowMs - doubtMs;
  });
}

function isPieceOf(piece: LogObject, whole: LogObject): boolean {
  const isWithin = whole.firstLsn <= piece.firstLsn && piece.lastLsn <= whole.lastLsn;
  return isWithin && piece.lastLsn - piece.firstLsn < whole.lastLsn - whole.firstLsn;
}
