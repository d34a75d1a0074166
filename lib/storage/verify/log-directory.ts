/**
 * Finds the segments of a log directory for read-only verification. Recovery (wal-recovery.ts) repairs what
 * it can and throws at the first damage. Verification changes nothing and reports all damage. Recovery and
 * verification both follow FORMAT.md, and a test checks that they agree.
 */
import { DAMAGE_REMEDY } from '../damage-remedy.ts';
import { isShiplogError } from '../../base/errors.ts';
import { MIB } from '../../base/limits.ts';
import type { Disk, DiskFile } from '../../env/disk/disk.ts';
import { MARK_BYTES, findMarks } from '../wal/mark.ts';
import { SEGMENT_HEADER_BYTES, decodeSegmentHeader, firstLsnOfFileName } from '../wal/segment-header.ts';
import { Segment } from '../wal/segment.ts';

export interface LogDamage {
  /** The damaged file, or the log directory if there is no segment. */
  readonly path: string;
  readonly offset: number;
  readonly reason: string;
}

export type FoundSegment =
  | { readonly state: 'readable'; readonly segment: Segment }
  | { readonly state: 'unreadable'; readonly damage: LogDamage };

/** Returns the files that are named like segments, oldest first. */
export async function findSegments(disk: Disk, directory: string): Promise<FoundSegment[]> {
  const found: FoundSegment[] = [];
  for (const name of await disk.list(directory)) {
    if (firstLsnOfFileName(name) !== undefined) found.push(await openSegment(disk, directory, name));
  }
  return found;
}

async function openSegment(disk: Disk, directory: string, name: string): Promise<FoundSegment> {
  const path = `${directory}/${name}`;
  try {
    const segment = await readSegment(disk, path);
    if (segment.firstLsn === firstLsnOfFileName(name)) return { state: 'readable', segment };
    return unreadable(
      path,
      56,
      `the header names first LSN ${segment.firstLsn}, the file's name says ${Number.parseInt(name, 10)}`,
    );
  } catch (error) {
    if (!isShiplogError(error, 'log-damaged')) throw error;
    return unreadable(path, 0, withoutPathAndHint(error.message, path));
  }
}

/** @throws ShiplogError `log-damaged` if the header is invalid. */
export async function readSegment(disk: Disk, path: string): Promise<Segment> {
  const file = await disk.open(path, { mode: 'read' });
  try {
    const bytes = Buffer.alloc(SEGMENT_HEADER_BYTES);
    const count = await file.readAt(0, bytes);
    return new Segment(path, decodeSegmentHeader(bytes.subarray(0, count), path), await file.size());
  } finally {
    await file.close();
  }
}

/**
 * Returns the first sync mark above `lsn`, which proves that the log was once durable beyond it. The search
 * tries every byte position from `offset`.
 */
export async function findMarkAbove(
  file: DiskFile,
  segment: Segment,
  offset: number,
  lsn: number,
): Promise<{ readonly offset: number; readonly durableLsn: number } | undefined> {
  const window = Buffer.alloc(1 * MIB);
  // The file is read in overlapping pieces, so that every mark lies completely inside one piece.
  for (let start = offset; start < segment.sizeBytes; start += window.length - MARK_BYTES + 1) {
    const count = await file.readAt(start, window);
    for (const { position, mark } of findMarks(window.subarray(0, count), start, segment.markSeed)) {
      if (mark.durable.lsn > lsn) return { offset: position, durableLsn: mark.durable.lsn };
    }
  }
  return undefined;
}

function unreadable(path: string, offset: number, reason: string): FoundSegment {
  return { state: 'unreadable', damage: { path, offset, reason } };
}

/** The report shows the path separately, and gives its advice once, based on all findings. */
function withoutPathAndHint(message: string, path: string): string {
  return message.replace(`${path}: `, '').replace(`; ${DAMAGE_REMEDY}`, '');
}
