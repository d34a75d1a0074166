/**
 * Decides, from names alone, whether the objects that a key file can read are complete without the others.
 *
 * A copy that keeps deleted objects also has expired, joined and abandoned ones, under keys that are long retired.
 * Those are strays. But later writes under an unknown key must stop a restore, which would otherwise lose them in silence.
 */
import type { EpochRef } from '../../protocol/epoch-history.ts';
import {
  type ArchiveObject,
  type LogRef,
  type ManifestObject,
  type PartObject,
  snapshotFolder,
} from '../format/object-names.ts';

export interface NeededObjects {
  /** The archive's last write can't be restored without these. */
  readonly forLastWrite: readonly ArchiveObject[];
  /** Readable objects may be of use only together with these, so retention would take those for rubbish. */
  readonly forReadable: readonly ArchiveObject[];
}

type LogRange = Pick<LogRef, 'epoch' | 'firstLsn' | 'lastLsn'>;

/** @param locked the objects that exist only under unknown keys. */
export function neededObjects(
  readable: readonly ArchiveObject[],
  locked: readonly ArchiveObject[],
): NeededObjects {
  const lockedFolders = new Set(locked.filter(isOfSnapshot).map(folderOf));
  const snapshots = readable
    .filter((object) => object.kind === 'manifest')
    .filter((manifest) => !lockedFolders.has(folderOf(manifest)))
    .sort((one, other) => one.epoch.number - other.epoch.number || one.lsn - other.lsn);
  const [first, last] = [snapshots[0], snapshots.at(-1)];
  if (first === undefined || last === undefined) return { forLastWrite: locked, forReadable: locked };

  const log = readable.filter((object) => object.kind === 'log');
  const ranges = joinRanges(log);
  const addsTo = (snapshot: ManifestObject, object: ArchiveObject): boolean => {
    if (object.kind === 'correction') return true;
    if (object.kind === 'epoch') return object.epoch.number >= snapshot.epoch.number;
    const { epoch } = object;
    const [firstLsn, lastLsn] =
      'lsn' in object ? [object.lsn, object.lsn] : [object.firstLsn, object.lastLsn];
    return addsWrites({ epoch, firstLsn, lastLsn }, snapshot, ranges);
  };
  const readableFolders = new Set(readable.filter(isOfSnapshot).map(folderOf));
  const hasEarlierLog = log.some(({ lastLsn }) => lastLsn <= first.lsn);
  return {
    forLastWrite: locked.filter((object) => addsTo(last, object)),
    forReadable: locked.filter(
      (object) =>
        addsTo(first, object) ||
        (isOfSnapshot(object) && readableFolders.has(folderOf(object))) ||
        (object.kind === 'manifest' && hasEarlierLog),
    ),
  };
}

/** Returns true unless the snapshot and the log have all of these LSNs, or a later epoch has replaced them. */
function addsWrites(
  { epoch, firstLsn, lastLsn }: LogRange,
  snapshot: ManifestObject,
  ranges: readonly LogRange[],
): boolean {
  if (snapshot.epoch.number > epoch.number) return false;
  let nextLsn = isSame(snapshot.epoch, epoch) ? Math.max(firstLsn, snapshot.lsn + 1) : firstLsn;
  for (const range of ranges) {
    if (range.firstLsn > nextLsn) break;
    if (range.epoch.number > epoch.number) return false;
    if (isSame(range.epoch, epoch)) nextLsn = Math.max(nextLsn, range.lastLsn + 1);
  }
  return nextLsn <= lastLsn;
}

/** Joins the adjacent objects of each epoch, so that a long log becomes a few ranges, ordered by their first LSN. */
function joinRanges(log: readonly LogRange[]): readonly LogRange[] {
  const ranges: LogRange[] = [];
  for (const next of log.toSorted((one, other) => one.firstLsn - other.firstLsn)) {
    const range = ranges.at(-1);
    if (range === undefined || !isSame(range.epoch, next.epoch) || range.lastLsn + 1 < next.firstLsn) {
      ranges.push(next);
    } else ranges[ranges.length - 1] = { ...range, lastLsn: Math.max(range.lastLsn, next.lastLsn) };
  }
  return ranges;
}

function isSame(one: EpochRef, other: EpochRef): boolean {
  return one.id === other.id;
}

function isOfSnapshot(object: ArchiveObject): object is ManifestObject | PartObject {
  return object.kind === 'manifest' || object.kind === 'part';
}

function folderOf(object: ManifestObject | PartObject): string {
  return snapshotFolder(object.clusterId, object);
}
