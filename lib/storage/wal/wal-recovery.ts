/**
 * Recovery turns a directory of segments into a log that can be appended to.
 *
 * 1. Remove the `*.spare` files: any half-created segment, and the file that reserves disk space.
 * 2. Verify every segment header. Check that each segment starts where the previous one ends.
 * 3. Read and verify the records. Start with the segment that holds the last LSN that SQLite has applied.
 * 4. Stop at the first bytes that are not a valid record. Preallocated zeros and an unfinished write are
 *    fine, but anything else is damage. FORMAT.md defines the difference.
 * 5. Truncate the file there.
 * 6. Write the records of the last append again, and sync them.
 *
 * Step 6 is needed because that append's sync may have failed just before the crash. After a failed sync,
 * Linux treats the pages as written. Another sync alone would report success without writing them.
 */
import type { EpochHistory, LogPoint } from '../../protocol/epoch-history.ts';
import { ShiplogError, assert } from '../../base/errors.ts';
import { MIB } from '../../base/limits.ts';
import type { ControlOperation, EpochEndOperation } from '../../protocol/operation.ts';
import { OperationFormatError, checkOperations } from '../../protocol/operation-codec.ts';
import { type Disk, type DiskFile, writeFully } from '../../env/disk/disk.ts';
import type { Logger } from '../../env/observe/logger.ts';
import { damaged } from './log-damage.ts';
import { MARK_BYTES, findMarks } from './mark.ts';
import { endAfter, historyAfter } from './history-check.ts';
import { readSeal } from './seal.ts';
import { Segment } from './segment.ts';
import { SEGMENT_HEADER_BYTES, decodeSegmentHeader, firstLsnOfFileName } from './segment-header.ts';
import { type FrameRecord, SegmentReader } from './segment-reader.ts';

export interface RecoveryOptions {
  readonly disk: Disk;
  readonly directory: string;
  readonly clusterId: string;
  /** The position at which the log began (see `Current.base`). A log without segments also ends there. */
  readonly base: LogPoint;
  /** The point up to which SQLite has durably applied the log. Earlier frames are not replayed. */
  readonly applied: LogPoint;
  /** The epoch history up to `applied`. */
  readonly history: EpochHistory;
  readonly logger: Logger;
}

export interface RecoveredLog {
  readonly segments: readonly Segment[];
  readonly end: LogPoint;
  readonly history: EpochHistory;
  /**
   * True if a crash came between sealing the last segment and creating the next, which the next append must
   * then do.
   */
  readonly isSealed: boolean;
  /** The epoch-end record at the end of the log, if any. */
  readonly ended: EpochEndOperation | undefined;
}

export async function recoverLog(options: RecoveryOptions): Promise<RecoveredLog> {
  const { disk, directory, applied } = options;
  for (const name of await disk.list(directory)) {
    if (name.endsWith('.spare')) await disk.remove(`${directory}/${name}`);
  }
  const segments = await joinedSegments(options, await openSegments(options));
  const first = segments[0];
  if (first === undefined) {
    if (applied.lsn !== options.base.lsn) {
      throw damaged(directory, 0, `there is no segment, but the store has applied LSN ${applied.lsn}`);
    }
    await disk.syncDirectory(directory);
    return {
      segments,
      end: { lsn: applied.lsn, chain: applied.chain },
      history: options.history,
      isSealed: false,
      ended: undefined,
    };
  }
  if (first.header.before.lsn > applied.lsn) {
    throw damaged(
      first.path,
      0,
      `the log begins at LSN ${first.firstLsn}, the store needs it from ${applied.lsn + 1} on`,
    );
  }
  return readToEnd(options, segments);
}

async function openSegments(options: RecoveryOptions): Promise<Segment[]> {
  const { disk, directory, clusterId } = options;
  const segments: Segment[] = [];
  for (const name of await disk.list(directory)) {
    const firstLsn = firstLsnOfFileName(name);
    if (firstLsn === undefined) continue;
    const path = `${directory}/${name}`;
    const file = await disk.open(path, { mode: 'read' });
    try {
      const bytes = Buffer.alloc(SEGMENT_HEADER_BYTES);
      const count = await file.readAt(0, bytes);
      const header = decodeSegmentHeader(bytes.subarray(0, count), path);
      if (header.before.lsn + 1 !== firstLsn) {
        throw damaged(
          path,
          56,
          `the header names first LSN ${header.before.lsn + 1}, the file's name says ${firstLsn}`,
        );
      }
      if (header.clusterId !== clusterId) {
        throw damaged(
          path,
          16,
          `the segment belongs to cluster ${header.clusterId}, this node to ${clusterId}`,
        );
      }
      segments.push(new Segment(path, header, await file.size()));
    } finally {
      await file.close();
    }
  }
  return segments;
}

/**
 * Checks that each segment starts where the previous one ends, and returns the segments to keep. A gap is
 * damage, unless SQLite has applied all the missing operations. Then the segments before it are deleted.
 */
async function joinedSegments(options: RecoveryOptions, segments: readonly Segment[]): Promise<Segment[]> {
  const { disk, directory, applied, logger } = options;
  for (let index = segments.length - 2; index >= 0; index -= 1) {
    const segment = segments[index]!;
    const next = segments[index + 1]!;
    const sealed = await readSeal(disk, segment);
    if (sealed === undefined) {
      throw damaged(
        segment.path,
        segment.sizeBytes - MARK_BYTES,
        'another segment follows, but this one has no valid seal',
      );
    }
    if (sealed.lsn === next.header.before.lsn && sealed.chain === next.header.before.chain) continue;
    if (sealed.lsn >= next.header.before.lsn || next.header.before.lsn > applied.lsn) {
      throw damaged(
        segment.path,
        segment.sizeBytes - MARK_BYTES,
        `it ends with LSN ${sealed.lsn}, but the next segment begins at LSN ${next.firstLsn}`,
      );
    }
    for (const leftOver of segments.slice(0, index + 1)) {
      logger.warn('removing a left-over segment that is not joined to the rest of the log', {
        path: leftOver.path,
      });
      await disk.remove(leftOver.path);
      await disk.syncDirectory(directory);
    }
    return segments.slice(index + 1);
  }
  return [...segments];
}

async function readToEnd(options: RecoveryOptions, segments: Segment[]): Promise<RecoveredLog> {
  const { disk, applied } = options;
  const start = segments.findLastIndex((segment) => segment.header.before.lsn <= applied.lsn);
  let end = segments[start]!.header.before;
  let history = options.history;
  let isSealed = false;
  let ended: EpochEndOperation | undefined;
  let hasFrames = false;
  checkApplied(segments[start]!.path, SEGMENT_HEADER_BYTES, end, applied);
  for (const segment of segments.slice(start)) {
    const isLast = segment === segments.at(-1);
    const file = await disk.open(segment.path, { mode: isLast ? 'write' : 'read' });
    try {
      const reader = new SegmentReader(file, segment, segment.boundaryBefore(0), segment.sizeBytes);
      let lastGroupOffset = SEGMENT_HEADER_BYTES;
      for (;;) {
        const chainBefore = reader.point.chain;
        const record = await reader.next();
        if (record === undefined) break;
        if (record.type === 'mark') {
          lastGroupOffset = record.offset;
          isSealed = isLast && record.mark.kind === 'seal';
          continue;
        }
        checkApplied(segment.path, record.offset, record.end, applied, record.header.firstLsn);
        const { firstLsn, operationCount } = record.header;
        // An applied batch needs no decoding, unless it has one operation and so may begin or end an epoch.
        if (firstLsn > applied.lsn || operationCount === 1) {
          const control = controlOf(segment, record);
          const endedBefore = ended;
          ended = checkFrame(segment, record, () => endAfter(endedBefore, firstLsn, control, hasFrames));
          if (firstLsn > applied.lsn) {
            history = checkFrame(segment, record, () =>
              historyAfter(history, { ...record.header, chainBefore }, control),
            );
          }
        } else {
          ended = undefined;
        }
        hasFrames = true;
        segment.noteBoundary(record.end, record.endOffset);
      }
      end = reader.point;
      if (reader.badReason !== undefined) {
        await refuseUnlessTorn(options, { segment, file, reader, isLast });
        segment.sizeBytes = reader.offset;
      }
      if (isLast) await rewriteLastGroup(file, lastGroupOffset, segment.sizeBytes);
    } finally {
      await file.close();
    }
  }
  if (end.lsn < applied.lsn) {
    throw damaged(
      segments.at(-1)!.path,
      segments.at(-1)!.sizeBytes,
      `the log ends with LSN ${end.lsn}, but the store has applied ${applied.lsn}`,
    );
  }
  await disk.syncDirectory(options.directory);
  // If a crash has left the newest segment empty, an epoch-end record may end the previous one.
  if (!hasFrames && start > 0) ended = await endOfSegment(disk, segments[start - 1]!);
  return { segments, end, history, isSealed, ended };
}

async function endOfSegment(disk: Disk, segment: Segment): Promise<EpochEndOperation | undefined> {
  const file = await disk.open(segment.path, { mode: 'read' });
  try {
    const reader = new SegmentReader(file, segment, segment.boundaryBefore(0), segment.sizeBytes);
    let ended: EpochEndOperation | undefined;
    for (let record = await reader.next(); record !== undefined; record = await reader.next()) {
      if (record.type === 'frame') {
        const control = controlOf(segment, record);
        ended = control?.kind === 'epoch-end' ? control : undefined;
      }
    }
    if (reader.badReason !== undefined) throw damaged(segment.path, reader.offset, reader.badReason);
    return ended;
  } finally {
    await file.close();
  }
}

/**
 * A frame that contains the last applied LSN must end there, with the chain that SQLite has stored. Otherwise
 * the log and the database do not belong together.
 */
function checkApplied(
  path: string,
  offset: number,
  end: LogPoint,
  applied: LogPoint,
  firstLsn = end.lsn,
): void {
  if (
    end.lsn === applied.lsn ? end.chain === applied.chain : applied.lsn < firstLsn || applied.lsn > end.lsn
  ) {
    return;
  }
  throw damaged(
    path,
    offset,
    `the store has applied LSN ${applied.lsn} with chain ${applied.chain}, which is not in this log`,
  );
}

/** Validates a frame's operations. Returns the one that begins or ends an epoch, if any. */
function controlOf(segment: Segment, record: FrameRecord): ControlOperation | undefined {
  return checkFrame(segment, record, () => checkOperations(record.payload, record.header.operationCount));
}

/** Runs `check`, and reports invalid content as `log-damaged`, with the file and offset. */
function checkFrame<Value>(segment: Segment, record: FrameRecord, check: () => Value): Value {
  try {
    return check();
  } catch (error) {
    if (error instanceof OperationFormatError || error instanceof ShiplogError) {
      throw damaged(segment.path, record.offset, error.message, error);
    }
    throw error;
  }
}

interface BadBytes {
  readonly segment: Segment;
  readonly file: DiskFile;
  readonly reader: SegmentReader;
  readonly isLast: boolean;
}

/**
 * Checks that the invalid bytes at the reader's offset are a torn write, which was never synced and is safe
 * to drop.
 * @throws ShiplogError `log-damaged` if a later segment, a later mark or SQLite's position proves that they
 *   had been synced.
 */
async function refuseUnlessTorn(options: RecoveryOptions, bad: BadBytes): Promise<void> {
  const { segment, reader } = bad;
  const { lsn } = reader.point;
  // Trailing zeros in the last segment are preallocated space, not a torn write.
  if (bad.isLast && (await reader.hasOnlyZerosLeft())) return;
  const refuse = (why: string): never => {
    throw damaged(segment.path, reader.offset, `${reader.badReason}, and ${why}`);
  };
  if (!bad.isLast) refuse('another segment follows');
  if (options.applied.lsn > lsn) refuse(`the store has applied LSN ${options.applied.lsn}`);
  for await (const { position, mark } of marksFrom(bad.file, segment, reader.offset)) {
    if (mark.durable.lsn > lsn) {
      refuse(`the mark at offset ${position} says that LSN ${mark.durable.lsn} was durable`);
    }
  }
  options.logger.warn('dropping a torn tail: a write group that was never acknowledged', {
    path: segment.path,
    offset: reader.offset,
    bytes: segment.sizeBytes - reader.offset,
    lastLsn: lsn,
    reason: reader.badReason,
  });
}

async function* marksFrom(
  file: DiskFile,
  segment: Segment,
  offset: number,
): AsyncGenerator<{ position: number; mark: { durable: LogPoint } }> {
  const window = Buffer.allocUnsafe(Math.min(1 * MIB, segment.sizeBytes - offset));
  let position = offset;
  while (position < segment.sizeBytes) {
    const count = await file.readAt(position, window);
    if (count === 0) return;
    yield* findMarks(window.subarray(0, count), position, segment.markSeed);
    // Reads overlap, so that a mark on the border between two is not missed.
    position += count <= MARK_BYTES ? count : count - MARK_BYTES + 1;
    if (count < window.length) return;
  }
}

async function rewriteLastGroup(file: DiskFile, offset: number, endOffset: number): Promise<void> {
  await file.truncate(endOffset);
  const bytes = Buffer.alloc(endOffset - offset);
  let filled = 0;
  while (filled < bytes.length) {
    const count = await file.readAt(offset + filled, bytes.subarray(filled));
    assert(count > 0, 'a segment shrank while it was read');
    filled += count;
  }
  await writeFully(file, offset, bytes);
  await file.sync();
}
