/**
 * A splice replaces the end of a closed log with segments of another history, atomically.
 *
 *   before   [ 1 … 40 ] [ 41 … fork │ tail ] [ tail ]
 *   after    [ 1 … 40 ] [ 41 … fork ]        [ new ] [ new ]
 *
 * `commitSplice` moves the new segments into the log's directory as `*.spare` files, and then writes the file
 * `splice.json`. Before that file is durable, a crash leaves the old log, and recovery removes the spare files.
 * Afterwards, `finishSplice` must run before the log is opened. It may be interrupted and repeated.
 */
import * as v from 'valibot';
import { assert } from '../../base/errors.ts';
import { WHOLE_NUMBER } from '../../base/schema.ts';
import { type Disk, writeFully } from '../../env/disk/disk.ts';
import { readValidatedJson, writeDurableJson } from '../../env/disk/durable-file.ts';
import type { LogPoint } from '../../protocol/epoch-history.ts';
import { damaged } from './log-damage.ts';
import { MARK_BYTES, encodeMark } from './mark.ts';
import {
  SEGMENT_HEADER_BYTES,
  decodeSegmentHeader,
  firstLsnOfFileName,
  segmentFileName,
} from './segment-header.ts';
import { SegmentReader } from './segment-reader.ts';
import { Segment } from './segment.ts';
import type { Wal } from './wal.ts';

const SPLICE_FILE = 'splice.json';

/** The place at which a log is cut. */
export interface LogCut {
  /** The end of the last frame that stays. */
  readonly point: LogPoint;
  /** The segment that is truncated, and where. It is null if the cut falls between two segments. */
  readonly within: { readonly firstLsn: number; readonly offset: number } | null;
}

const SPLICE = v.object({
  point: v.object({ lsn: WHOLE_NUMBER, chain: WHOLE_NUMBER }),
  within: v.nullable(v.object({ firstLsn: WHOLE_NUMBER, offset: WHOLE_NUMBER })),
  /** The first LSNs of the new segments. */
  added: v.array(WHOLE_NUMBER),
});

/**
 * Finds the offset at which to cut the log so that it ends with `lsn`.
 * @returns undefined if the readable log has no frame boundary at that LSN.
 * @throws ShiplogError `log-damaged`.
 */
export async function findCut(disk: Disk, wal: Wal, lsn: number): Promise<LogCut | undefined> {
  const segment = wal.segments.findLast(({ header }) => header.before.lsn <= lsn);
  if (segment === undefined || lsn < wal.start.lsn) return undefined;
  if (segment.header.before.lsn === lsn) return { point: segment.header.before, within: null };
  const file = await disk.open(segment.path, { mode: 'read' });
  try {
    const reader = new SegmentReader(file, segment, segment.boundaryBefore(lsn), segment.sizeBytes);
    while (reader.point.lsn < lsn && (await reader.next()) !== undefined);
    if (reader.badReason !== undefined) throw damaged(segment.path, reader.offset, reader.badReason);
    if (reader.point.lsn !== lsn) return undefined;
    return { point: reader.point, within: { firstLsn: segment.firstLsn, offset: reader.offset } };
  } finally {
    await file.close();
  }
}

/**
 * Decides durably that the log in `stagedDirectory` replaces everything after `cut`. Both logs must be closed,
 * and the staged one must begin at `cut.point`. The call may be repeated after a full disk.
 */
export async function commitSplice(
  disk: Disk,
  splice: { readonly directory: string; readonly stagedDirectory: string; readonly cut: LogCut },
): Promise<void> {
  const { directory, stagedDirectory, cut } = splice;
  // A crash can lose a file that is being moved between two directories. So the segments move now, while the
  // old log still counts.
  for (const name of await disk.list(stagedDirectory)) {
    if (firstLsnOfFileName(name) === undefined) continue;
    await disk.rename(`${stagedDirectory}/${name}`, `${directory}/${name}.spare`);
  }
  await disk.syncDirectory(directory);
  const added = (await disk.list(directory))
    .filter((name) => name.endsWith('.spare'))
    .flatMap((name) => firstLsnOfFileName(name.slice(0, -'.spare'.length)) ?? []);
  assert(added[0] === cut.point.lsn + 1, `the staged log does not continue LSN ${cut.point.lsn}`);
  await writeDurableJson(disk, directory, SPLICE_FILE, { ...cut, added });
}

/** Carries out the splice that `commitSplice` has decided, if there is one. */
export async function finishSplice(disk: Disk, directory: string): Promise<void> {
  const splice = await readValidatedJson(disk, directory, SPLICE_FILE, SPLICE);
  if (splice === undefined) return;
  const { point, within, added } = splice;
  // The process may have been killed before it made `splice.json` durable.
  await disk.syncDirectory(directory);
  const names = await disk.list(directory);
  for (const name of names) {
    const firstLsn = firstLsnOfFileName(name);
    const isOldTail = firstLsn !== undefined && firstLsn > point.lsn && !added.includes(firstLsn);
    if (isOldTail) await disk.remove(`${directory}/${name}`);
  }
  if (within !== null) {
    await sealAt(disk, `${directory}/${segmentFileName(within.firstLsn)}`, within.offset, point);
  }
  // A new segment may have the name of an old one, which the rename then replaces.
  for (const name of added.map(segmentFileName)) {
    const spare = `${name}.spare`;
    if (names.includes(spare)) await disk.rename(`${directory}/${spare}`, `${directory}/${name}`);
  }
  await disk.syncDirectory(directory);
  // Recovery syncs the directory before the log takes another frame. So this file can't come back later and
  // cut the log a second time.
  await disk.remove(`${directory}/${SPLICE_FILE}`);
}

/** Ends a segment at `offset` with a seal. */
async function sealAt(disk: Disk, path: string, offset: number, point: LogPoint): Promise<void> {
  const file = await disk.open(path, { mode: 'write' });
  try {
    const header = Buffer.alloc(SEGMENT_HEADER_BYTES);
    const count = await file.readAt(0, header);
    const { markSeed } = new Segment(path, decodeSegmentHeader(header.subarray(0, count), path), offset);
    const seal = Buffer.alloc(MARK_BYTES);
    encodeMark({ kind: 'seal', durable: point }, seal, 0, offset, markSeed);
    // The seal overwrites old bytes before the file shrinks, so that it needs no space on a full disk.
    await writeFully(file, offset, seal);
    await file.truncate(offset + MARK_BYTES);
    await file.sync();
  } finally {
    await file.close();
  }
}
