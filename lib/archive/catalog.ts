/**
 * The catalog says what one cluster's archive can restore. It is a pure function of a listing, the epoch
 * history and the manifests. Listing, restoring, undo and retention all ask it, so they can't disagree.
 *
 *   LSN ──▶   S━━━━━━━S━━━━━━━━┥ · · · · · S━━━━━━━━┥        S  snapshot
 *             └───── span ─────┘└── gap ──┘└─ span ─┘        ━  log
 *
 * Only objects on the line of history count. That line is the ancestry of the latest epoch.
 */
import { type ClockCorrections, withCorrection } from '../protocol/clock-correction.ts';
import type { EpochHistory, EpochRef } from '../protocol/epoch-history.ts';
import { type Manifest, partsOf } from './format/manifest.ts';
import { damagedObject, missingObject } from './format/object-errors.ts';
import {
  type ArchiveObject,
  byLsnAndTime,
  type ManifestObject,
  type MarkObject,
  type SnapshotRef,
} from './format/object-names.ts';
import { coverLog, type LineLogObject, logOnLine, isUncut } from './log-cover.ts';
import { totalBytes } from './object-store.ts';

export interface CatalogSource {
  readonly clusterId: string;
  /** All objects of the cluster, also those of dead branches and unfinished snapshots. */
  readonly objects: readonly ArchiveObject[];
  /** The line of history. */
  readonly history: EpochHistory;
  /** The manifests by their objects' names. An error stands for a manifest that is damaged. */
  readonly manifests: ReadonlyMap<string, Manifest | Error>;
}

export interface Catalog extends CatalogSource {
  /** The snapshots on the line that have their manifest and all their parts, ordered by LSN. */
  readonly snapshots: readonly Snapshot[];
  /** The log objects on the line, ordered by their first LSN. */
  readonly log: readonly LineLogObject[];
  /** The marks that hold on the line. */
  readonly marks: readonly MarkObject[];
  /** These translate the catalog's times, which are cluster time, to the time of day. */
  readonly corrections: ClockCorrections;
  /** What can be restored, ordered by LSN. */
  readonly spans: readonly Span[];
  /** What can't be restored, from the first span to the last write that the archive knows of. */
  readonly gaps: readonly Gap[];
  /** Why snapshots on the line can't be used. */
  readonly problems: readonly Problem[];
  /** Epochs off the line whose number is not below the line's latest. The line may not be the final one. */
  readonly rivalEpochs: readonly EpochRef[];
  /** True if the catalog is empty only because the cluster's key is missing. */
  readonly needsKey?: boolean;
  /** If objects of unknown keys are left out, this says so. It explains what the catalog can't restore. */
  readonly keyHint?: string;
  readonly sizeBytes: number;
}

export interface Snapshot extends SnapshotRef {
  /** The name of the manifest's object. */
  readonly name: string;
  readonly manifest: Manifest;
  /** The size of the manifest and all parts. */
  readonly sizeBytes: number;
  /** The earliest time that the snapshot serves. It is `wallMs`, unless a clock was set back. */
  readonly fromMs: number;
}

/** A range in which every position can be restored. All its bounds are inclusive. */
export interface Span {
  readonly fromLsn: number;
  readonly throughLsn: number;
  readonly fromMs: number;
  /**
   * The latest time that can be restored. It is below `fromMs` while no frame or mark after the snapshot
   * shows that the archive is complete up to some time. Then only positions can be restored.
   */
  readonly throughMs: number;
  /** The span's snapshots, ordered by LSN. The first is at `fromLsn`. */
  readonly snapshots: readonly Snapshot[];
}

/** A range that can't be restored. All its bounds are exclusive. */
export interface Gap {
  readonly afterLsn: number;
  readonly afterMs: number;
  /** Where the next span begins, or null if no snapshot follows the gap. */
  readonly beforeLsn: number | null;
  readonly beforeMs: number | null;
}

export interface Problem {
  /** The name of the object that is missing or damaged. */
  readonly name: string;
  readonly message: string;
}

export function buildCatalog({ clusterId, objects, history, manifests }: CatalogSource): Catalog {
  const source = { clusterId, objects, history, manifests };
  const log = logOnLine(objects, history);
  const marks = objects.filter((object) => object.kind === 'mark').filter((mark) => holds(mark, history));
  const times = new FrameTimes(log);
  const { snapshots, problems } = findSnapshots(source, times);
  const spans = findSpans(snapshots, log, marks, times);
  return {
    ...source,
    snapshots,
    log,
    marks,
    corrections: findCorrections(source),
    spans,
    gaps: findGaps(spans, lastKnownLsn(source, log)),
    problems,
    rivalEpochs: findRivalEpochs(source),
    sizeBytes: totalBytes(objects),
  };
}

/** Returns whether the LSN of a snapshot or a mark belongs to its epoch in `history`, too. */
export function isOnLine({ epoch, lsn }: SnapshotRef, history: EpochHistory): boolean {
  return history.epochAt(lsn)?.id === epoch.id;
}

/**
 * A primary that is cut off goes on writing marks, while its successor writes frames. So a mark at the very
 * end of a closed epoch proves nothing.
 */
function holds(mark: MarkObject, history: EpochHistory): boolean {
  return isOnLine(mark, history) && history.epochAt(mark.lsn)!.lastLsn !== mark.lsn;
}

function findCorrections({ objects, history }: CatalogSource): ClockCorrections {
  return objects
    .filter((object) => object.kind === 'correction')
    .filter(({ epoch }) => history.find(epoch.id) !== undefined)
    .sort((one, other) => one.correction.number - other.correction.number)
    .reduce<ClockCorrections>((earlier, { correction }) => withCorrection(earlier, correction), []);
}

function findSnapshots(
  { objects, history, manifests }: CatalogSource,
  times: FrameTimes,
): Pick<Catalog, 'snapshots' | 'problems'> {
  const partSizes = new Map(
    objects.filter(({ kind }) => kind === 'part').map(({ name, sizeBytes }) => [name, sizeBytes]),
  );
  const snapshots: Snapshot[] = [];
  const problems: Problem[] = [];
  for (const object of objects) {
    if (object.kind !== 'manifest' || !isOnLine(object, history)) continue;
    const manifest = manifests.get(object.name);
    // A manifest that was listed but could not be fetched has just been removed.
    if (manifest === undefined) continue;
    if (manifest instanceof Error) {
      problems.push({ name: object.name, message: manifest.message });
      continue;
    }
    const badParts = partsOf(manifest).flatMap(
      ({ name, sizeBytes }) => sizeProblem(name, partSizes.get(name), sizeBytes) ?? [],
    );
    if (badParts.length === 0) snapshots.push(snapshotOf(object, manifest, times));
    else problems.push(badParts[0]!);
  }
  snapshots.sort(byLsnAndTime);
  return { snapshots, problems };
}

function sizeProblem(name: string, foundBytes: number | undefined, sizeBytes: number): Problem | undefined {
  if (foundBytes === sizeBytes) return undefined;
  const { message } =
    foundBytes === undefined
      ? missingObject(name)
      : damagedObject(name, `it has ${foundBytes} bytes, expected ${sizeBytes}`);
  return { name, message };
}

function snapshotOf(object: ManifestObject, manifest: Manifest, times: FrameTimes): Snapshot {
  const { name, epoch, lsn, wallMs } = object;
  const sizeBytes = object.sizeBytes + totalBytes(manifest.parts);
  const fromMs = Math.max(wallMs, times.latestMsThrough(lsn));
  return { name, epoch, lsn, wallMs, manifest, sizeBytes, fromMs };
}

function findSpans(
  snapshots: readonly Snapshot[],
  log: readonly LineLogObject[],
  marks: readonly MarkObject[],
  times: FrameTimes,
): Span[] {
  const spans: Span[] = [];
  for (const first of snapshots) {
    if (first.lsn <= (spans.at(-1)?.throughLsn ?? 0)) continue;
    const throughLsn = coverLog(log, first.lsn).at(-1)?.throughLsn ?? first.lsn;
    // The next frame may have the same millisecond as the last one, so that millisecond is not complete.
    const throughMs = marks
      .filter(({ lsn }) => lsn <= throughLsn)
      .reduce((latestMs, { wallMs }) => Math.max(latestMs, wallMs), times.latestMsThrough(throughLsn) - 1);
    spans.push({
      fromLsn: first.lsn,
      throughLsn,
      fromMs: first.fromMs,
      throughMs: Math.max(throughMs, first.fromMs - 1),
      snapshots: snapshots.filter(({ lsn }) => lsn >= first.lsn && lsn <= throughLsn),
    });
  }
  return spans;
}

/** Returns the last LSN that the archive has had, as far as the objects on the line tell. */
function lastKnownLsn({ objects, history }: CatalogSource, log: readonly LineLogObject[]): number {
  let lsn = log.reduce((lastLsn, { throughLsn }) => Math.max(lastLsn, throughLsn), 0);
  for (const object of objects) {
    const tells = object.kind === 'mark' || object.kind === 'manifest';
    if (tells && isOnLine(object, history)) lsn = Math.max(lsn, object.lsn);
  }
  return lsn;
}

function findGaps(spans: readonly Span[], lastLsn: number): Gap[] {
  return spans
    .map((span, index) => ({
      afterLsn: span.throughLsn,
      afterMs: span.throughMs,
      beforeLsn: spans[index + 1]?.fromLsn ?? null,
      beforeMs: spans[index + 1]?.fromMs ?? null,
    }))
    .filter(({ afterLsn }) => afterLsn < lastLsn);
}

function findRivalEpochs({ objects, history }: CatalogSource): EpochRef[] {
  const latest = history.current;
  return objects
    .filter(({ kind }) => kind === 'epoch')
    .map(({ epoch }) => epoch)
    .filter(({ number, id }) => number >= (latest?.number ?? 0) && id !== latest?.id);
}

/**
 * Tells from the names of log objects how late the frames up to an LSN are. A busy week has thousands of
 * snapshots and far more log objects, so a question must not pass over the whole log.
 */
class FrameTimes {
  readonly #lastLsns: number[] = [];
  /** The latest time through the LSN with the same index. */
  readonly #latestMs: number[] = [];

  constructor(log: readonly LineLogObject[]) {
    const uncut = log.filter(isUncut);
    for (const { lastLsn, wallMs } of uncut.sort((one, other) => one.lastLsn - other.lastLsn)) {
      this.#lastLsns.push(lastLsn);
      this.#latestMs.push(Math.max(wallMs, this.#latestMs.at(-1) ?? 0));
    }
  }

  /** Returns the latest time in the objects that end by `lsn` and have only frames of the line, or 0. */
  latestMsThrough(lsn: number): number {
    let low = 0;
    let high = this.#lastLsns.length;
    while (low < high) {
      const middle = Math.floor((low + high) / 2);
      if (this.#lastLsns[middle]! <= lsn) low = middle + 1;
      else high = middle;
    }
    return this.#latestMs[low - 1] ?? 0;
  }
}
