/**
 * Decides what an archive no longer needs. The *base* is the oldest snapshot that has to stay:
 *
 *   time ──▶   S━━━━━━━━S━━━━━━━━S━━━━┿━━━S━━━━━━━━┥
 *              └─── expired ───┘ base └ retention ─┘
 *
 * Only snapshots on the line of history can be the base, and their order is that of their LSNs. So neither a
 * dead branch nor a name or a time that sorts last can push the latest snapshot out.
 */
import { type Catalog, isOnLine, type Snapshot } from '../catalog.ts';
import { type ArchiveObject, byLsnAndTime } from '../format/object-names.ts';
import { totalBytes } from '../object-store.ts';
import {
  orphanedParts,
  supersededMarks,
  type WidestLogObject,
  widestLogObjects,
} from './redundant-objects.ts';
import { retentionTiming } from './retention-timing.ts';
import { sizeBound } from './size-bound.ts';

export interface RetentionFacts {
  readonly catalog: Catalog;
  readonly nowMs: number;
  readonly retentionMs: number;
  readonly sizeBytesMax: number | undefined;
  /** The log objects that have failed a check, and the manifests of the snapshots that have. */
  readonly damaged: ReadonlySet<string>;
}

export interface RetentionPlan {
  /** The snapshot that must be verified before anything expires. It is undefined if nothing expires. */
  readonly base: Snapshot | undefined;
  /** The objects before the base. Their manifests go at once, so that no new restore begins there. */
  readonly expired: readonly ArchiveObject[];
  /** Orphaned parts and superseded marks. */
  readonly leftovers: readonly ArchiveObject[];
  /** The log from the base on. An object's pieces may go once that object is verified. */
  readonly log: readonly WidestLogObject[];
  /** True if damage, a gap or the size bound calls for a new snapshot. */
  readonly needsSnapshot: boolean;
}

export function planRetention(facts: RetentionFacts): RetentionPlan {
  const { catalog, nowMs, retentionMs, damaged } = facts;
  const log = widestLogObjects(catalog, damaged);
  const leftovers = [
    ...orphanedParts(catalog),
    ...supersededMarks(catalog, nowMs, retentionTiming(retentionMs)),
  ];
  const redundant = [...leftovers, ...log.flatMap(({ pieces }) => pieces)];
  const sound = catalog.snapshots.filter(({ name }) => !damaged.has(name));

  const base = sound[Math.max(baseIndexByAge(sound, facts), baseIndexBySize(sound, redundant, facts))];
  const expired = base === undefined ? [] : catalog.objects.filter((each) => isBefore(each, base, catalog));
  const expiredNames = new Set(expired.map(({ name }) => name));
  return {
    base: expired.length === 0 ? undefined : base,
    expired,
    leftovers: leftovers.filter(({ name }) => !expiredNames.has(name)),
    log: log
      .filter(({ object }) => !expiredNames.has(object.name))
      .map(({ object, pieces }) => ({
        object,
        pieces: pieces.filter(({ name }) => !expiredNames.has(name)),
      })),
    needsSnapshot: needsSnapshot(sound.at(-1), log, facts),
  };
}

/** Returns true if the latest snapshot, or log after it, is missing or damaged. */
export function needsDamagedObject(catalog: Catalog, damaged: ReadonlySet<string>): boolean {
  const latest = catalog.snapshots.findLast(({ name }) => !damaged.has(name));
  if (latest === undefined) return catalog.manifests.size > 0;
  const hasUnusableSuccessor = catalog.objects.some(
    (each) => each.kind === 'manifest' && isOnLine(each, catalog.history) && byLsnAndTime(each, latest) > 0,
  );
  const hasDamagedLog = catalog.log.some(({ name, lastLsn }) => lastLsn > latest.lsn && damaged.has(name));
  const endsInGap = catalog.gaps.at(-1)?.beforeLsn === null;
  return hasUnusableSuccessor || hasDamagedLog || endsInGap;
}

/** Returns the index of the latest snapshot that serves the beginning of the retention, or -1. */
function baseIndexByAge(snapshots: readonly Snapshot[], facts: RetentionFacts): number {
  const sinceMs = trustedNowMs(facts) - facts.retentionMs;
  let baseIndex = -1;
  for (const [index, { fromMs, wallMs }] of snapshots.entries()) {
    // A clock that was once ahead has left times in the future. Nothing would expire until they have come.
    const timeMs = fromMs > facts.nowMs ? wallMs : fromMs;
    if (timeMs <= sinceMs) baseIndex = index;
    else if (timeMs <= facts.nowMs) break;
  }
  return baseIndex;
}

/**
 * Returns the time by which history expires. A running primary leaves log or marks all the time. If the
 * archive has none from `doubtMs` ago, the clock has jumped or the cluster was down. The archive's own time
 * then counts, so a wrong clock can't expire everything before an operator has had time to see it.
 */
function trustedNowMs({ catalog, nowMs, retentionMs }: RetentionFacts): number {
  const { doubtMs, periodMs } = retentionTiming(retentionMs);
  const witnessedMs = [...catalog.log, ...catalog.marks, ...catalog.snapshots]
    .filter(({ wallMs }) => wallMs <= nowMs - doubtMs)
    .reduce((latestMs, { wallMs }) => Math.max(latestMs, wallMs), 0);
  return Math.min(nowMs, witnessedMs + doubtMs + periodMs);
}

/**
 * Returns the index of the oldest snapshot from which on the archive fits its size bound, or else that of the
 * latest. Returns -1 if everything fits.
 */
function baseIndexBySize(
  snapshots: readonly Snapshot[],
  redundant: readonly ArchiveObject[],
  { catalog, sizeBytesMax }: RetentionFacts,
): number {
  const { offeredBytes } = sizeBound(sizeBytesMax);
  if (sizeBytesMax === undefined || catalog.sizeBytes <= offeredBytes) return -1;
  const redundantNames = new Set(redundant.map(({ name }) => name));
  const useful = catalog.objects.filter(({ name }) => !redundantNames.has(name));
  let low = 0;
  let high = snapshots.length - 1;
  while (low < high) {
    const middle = Math.floor((low + high) / 2);
    const keptBytes = totalBytes(useful.filter((each) => !isBefore(each, snapshots[middle]!, catalog)));
    if (keptBytes <= offeredBytes) high = middle;
    else low = middle + 1;
  }
  return high;
}

/** Returns whether no moment from `base` on needs an object. */
function isBefore(object: ArchiveObject, base: Snapshot, { history }: Catalog): boolean {
  // An epoch's object is tiny, and it tells a former primary that it has been replaced.
  if (object.kind === 'epoch') return false;
  // A correction's object is empty, and it may hold for longer than the retention.
  if (object.kind === 'correction') return false;
  const lsn = object.kind === 'log' ? object.lastLsn : object.lsn;
  if (history.epochAt(lsn)?.id !== object.epoch.id) {
    // A dead branch may hold the only copy of writes that a failover lost. So it stays for as long as the
    // moment of that failover can be restored.
    return object.epoch.number < base.epoch.number && object.wallMs <= base.fromMs;
  }
  return object.kind === 'log' ? lsn <= base.lsn : byLsnAndTime(object, base) < 0;
}

function needsSnapshot(
  latest: Snapshot | undefined,
  log: readonly WidestLogObject[],
  { catalog, sizeBytesMax, damaged }: RetentionFacts,
): boolean {
  if (needsDamagedObject(catalog, damaged)) return true;
  if (latest === undefined) return false;

  const logBytes = totalBytes(log.map(({ object }) => object).filter(({ lastLsn }) => lastLsn > latest.lsn));
  // A table that is larger than the bound must not be uploaded again and again.
  return logBytes >= Math.max(sizeBound(sizeBytesMax).logBytesPerSnapshot, latest.sizeBytes / 2);
}
