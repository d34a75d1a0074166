/** Compares the archive with the node's log, to find where the archiver goes on. */
import { isShiplogError } from '../../base/errors.ts';
import type { Epoch, LogPoint } from '../../protocol/epoch-history.ts';
import { WalCursor } from '../../storage/wal/wal-cursor.ts';
import type { Catalog, Span } from '../catalog.ts';
import { decodeLogObject } from '../format/log-object.ts';
import { coverLog } from '../log-cover.ts';
import type { ObjectStore } from '../object-store.ts';
import type { LogRun } from './archive-progress.ts';
import type { ArchiveSource } from './archive-source.ts';

export interface ResumeOptions {
  readonly source: Pick<ArchiveSource, 'wal' | 'environment'>;
  readonly store: ObjectStore;
  readonly epoch: Epoch;
  /** The archive's catalog for the node's own history. */
  readonly catalog: Catalog;
  readonly signal: AbortSignal;
}

/** Returns the run to go on with, or undefined if a new one has to begin with a snapshot. */
export async function findResumePoint(options: ResumeOptions): Promise<LogRun | undefined> {
  const { source, epoch, catalog } = options;
  const startLsn = source.wal.start.lsn;
  const span = catalog.spans.at(-1);
  if (span === undefined) return undefined;
  if (span.throughLsn >= startLsn) {
    if (!(await continuesSpan(span, options))) return undefined;
    return { fromLsn: span.fromLsn, uploadedLsn: span.throughLsn, base: span.snapshots.at(-1) };
  }
  // The previous primary may still be uploading the end of its epoch. That would close the gap.
  const previousLsn = epoch.firstLsn - 1;
  if (previousLsn < startLsn) return undefined;
  return { fromLsn: previousLsn, uploadedLsn: previousLsn, base: undefined };
}

/** Returns true if the node's log, which must reach back to the span's end, has the same chain there. */
export async function continuesSpan(span: Span, options: Omit<ResumeOptions, 'epoch'>): Promise<boolean> {
  const end = await endOf(span, options);
  return end !== undefined && !(await contradicts(options.source, end));
}

/**
 * Returns true if the archive has writes of the node's own epoch that its log lacks. Then the node has lost
 * data, or runs on a copy of another primary's data directory.
 */
export async function hasForeignWrites({ source, epoch, catalog }: ResumeOptions): Promise<boolean> {
  const furthest = furthestPointOf(catalog, epoch);
  return furthest !== undefined && (await contradicts(source, furthest));
}

/** Returns the last point of an epoch that the archive has, in its log or as a snapshot. */
export function furthestPointOf(catalog: Catalog, epoch: Epoch): LogPoint | undefined {
  const points = [
    ...catalog.log.map(({ lastLsn, chain, epoch }) => ({ lsn: lastLsn, chain, epoch })),
    ...catalog.snapshots.map(({ lsn, manifest, epoch }) => ({ lsn, chain: manifest.chain, epoch })),
  ].filter((point) => point.epoch.id === epoch.id);
  return points.toSorted((one, other) => one.lsn - other.lsn).at(-1);
}

/** Returns the chain at the span's end, or undefined if the object that has it is unusable. */
async function endOf(
  span: Span,
  { store, catalog, signal }: Omit<ResumeOptions, 'epoch'>,
): Promise<LogPoint | undefined> {
  const lsn = span.throughLsn;
  const object = coverLog(catalog.log, span.fromLsn).at(-1);
  if (object === undefined) return span.snapshots[0]!.manifest;
  if (object.lastLsn === lsn) return { lsn, chain: object.chain };
  // A failover has cut off the object's last frames, so its name has the chain of another LSN.
  try {
    const body = await store.get(object.name, signal);
    const batches = body === null ? [] : decodeLogObject(object, body).batches;
    const last = batches.find(({ lastLsn }) => lastLsn === lsn);
    return last && { lsn, chain: last.chain };
  } catch (error) {
    if (isShiplogError(error, 'archive-damaged')) return undefined;
    throw error;
  }
}

/** Returns true if the log reaches back to `point`, but does not pass through it. */
async function contradicts({ wal, environment }: ResumeOptions['source'], point: LogPoint): Promise<boolean> {
  if (point.lsn < wal.start.lsn) return false;
  try {
    const cursor = await WalCursor.open(wal, environment.disk, point.lsn);
    await cursor.close();
    return cursor.point.chain !== point.chain;
  } catch (error) {
    if (isShiplogError(error, 'chain-mismatch')) return true;
    throw error;
  }
}
