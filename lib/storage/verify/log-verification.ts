/**
 * Verifies a whole log on disk without changing it. It checks every segment header, every record and the
 * running checksum over all records. It also checks that the epochs follow each other correctly.
 *
 * Invalid bytes at the end are either damage or a torn tail: an unfinished write that the next start drops.
 * Verification tells them apart as recovery does (FORMAT.md, "The end of the log").
 *
 * Verification differs from recovery in two ways:
 * - It also reads the segments that SQLite no longer needs.
 * - It continues past damage, so that it can report every damaged place.
 */
import { EpochHistory, type EpochRef, type LogPoint } from '../../protocol/epoch-history.ts';
import { isShiplogError } from '../../base/errors.ts';
import type { ControlOperation } from '../../protocol/operation.ts';
import type { Disk, DiskFile } from '../../env/disk/disk.ts';
import { historyAfter } from '../wal/history-check.ts';
import { MARK_BYTES, type MarkKind } from '../wal/mark.ts';
import { OperationFormatError, checkOperations } from '../../protocol/operation-codec.ts';
import { readSeal } from '../wal/seal.ts';
import { type FrameRecord, SegmentReader } from '../wal/segment-reader.ts';
import type { Segment, SegmentBoundary } from '../wal/segment.ts';
import { type LogDamage, type FoundSegment, findMarkAbove, findSegments } from './log-directory.ts';

export interface LogVerificationOptions {
  readonly disk: Disk;
  readonly directory: string;
  /** The cluster that the log must belong to. If omitted, all segments must name the same cluster. */
  readonly clusterId?: string;
  /** The position at which this log began, such as that of a snapshot. */
  readonly base?: LogPoint;
  /**
   * The position up to which SQLite has applied the log. If omitted, the log is not checked against a
   * database.
   */
  readonly applied?: LogPoint & { readonly history: EpochHistory };
  /** Sees each valid frame. */
  readonly onFrame?: (frame: FrameRecord) => void;
  readonly onProgress?: (doneBytes: number, totalBytes: number) => void;
}

export interface LogVerification {
  readonly clusterId: string | undefined;
  /** The readable segments, oldest first. Obsolete segments are left out (see `leftOverCount`). */
  readonly segments: readonly Segment[];
  /**
   * The obsolete segments, which the node removes at its next start. They come before a gap in the log, and
   * SQLite has applied everything up to the end of that gap.
   */
  readonly leftOverCount: number;
  readonly sizeBytes: number;
  readonly frameCount: number;
  readonly operationCount: number;
  /** The point just before the log's first operation. */
  readonly start: LogPoint;
  /** The log position after the last valid operation. */
  readonly end: LogPoint;
  readonly endState: LogEndState;
  /**
   * The log's checksum and epoch history at the last LSN that SQLite has applied. Undefined if no batch in
   * the log ends at that LSN.
   */
  readonly atApplied: AppliedInLog | undefined;
}

export type LogEndState =
  /** The log ends with a complete record. `isStopped` is true if that is the record of a clean shutdown. */
  | { readonly state: 'clean'; readonly isStopped: boolean }
  /** The log ends with an incomplete, unacknowledged write group, as is normal after a crash. */
  | {
      readonly state: 'torn';
      readonly path: string;
      readonly offset: number;
      readonly bytes: number;
      readonly reason: string;
    }
  | { readonly state: 'damaged'; readonly damages: readonly LogDamage[] };

export interface AppliedInLog {
  readonly chain: number;
  /**
   * The epoch history as read from the log, or undefined if the id of the log's first epoch is unknown. If
   * that epoch began before the log starts, its `firstLsn` is only a placeholder.
   */
  readonly history: EpochHistory | undefined;
}

export function verifyLog(options: LogVerificationOptions): Promise<LogVerification> {
  return new LogVerifier(options).verify();
}

type SegmentEnd =
  | Extract<LogEndState, { state: 'torn' }>
  | { readonly state: 'whole'; readonly lastMark: MarkKind | undefined };

class LogVerifier {
  readonly #options: LogVerificationOptions;
  readonly #segments: Segment[] = [];
  readonly #damages: LogDamage[] = [];
  #clusterId: string | undefined;
  #leftOverCount = 0;
  #frameCount = 0;
  #operationCount = 0;
  #doneBytes = 0;
  #totalBytes = 0;
  #start: LogPoint | undefined;
  /** The log position at the end of the last frame read. */
  #end: LogPoint | undefined;
  /** Where the next frame must start. Undefined before the first segment, and after damage. */
  #point: LogPoint | undefined;
  /** The epoch history at `#point`. It is undefined until the epoch of a frame has been identified. */
  #history: EpochHistory | undefined;
  #atApplied: AppliedInLog | undefined;

  constructor(options: LogVerificationOptions) {
    this.#options = options;
    this.#clusterId = options.clusterId;
  }

  async verify(): Promise<LogVerification> {
    const { applied, base, directory } = this.#options;
    const files = await this.#withoutLeftOvers(await findSegments(this.#options.disk, directory));
    this.#totalBytes = files.reduce(
      (sum, file) => sum + (file.state === 'readable' ? file.segment.sizeBytes : 0),
      0,
    );
    let lastEnd: SegmentEnd = { state: 'whole', lastMark: undefined };
    for (const [index, file] of files.entries()) {
      if (file.state === 'readable') {
        lastEnd = await this.#readSegment(file.segment, index === files.length - 1);
      } else {
        this.#damage(file.damage);
      }
    }
    const start = this.#start ?? base ?? { lsn: 0, chain: 0 };
    const end = this.#end ?? start;
    if (files.length === 0) this.#history = this.#historyBefore(start);
    this.#noteApplied(end);
    this.#checkReach(start, end, files.length);
    return {
      clusterId: this.#clusterId,
      segments: this.#segments,
      leftOverCount: this.#leftOverCount,
      sizeBytes: this.#totalBytes,
      frameCount: this.#frameCount,
      operationCount: this.#operationCount,
      start,
      end,
      endState: this.#endState(lastEnd),
      atApplied: applied === undefined ? undefined : this.#atApplied,
    };
  }

  /** See `leftOverCount`. Such a gap is no damage. */
  async #withoutLeftOvers(files: readonly FoundSegment[]): Promise<readonly FoundSegment[]> {
    const { applied, disk } = this.#options;
    const segments = files.flatMap((file) => (file.state === 'readable' ? [file.segment] : []));
    if (applied === undefined || segments.length < files.length) return files;
    for (let index = segments.length - 2; index >= 0; index -= 1) {
      const { before } = segments[index + 1]!.header;
      const sealed = await readSeal(disk, segments[index]!);
      if (sealed === undefined) return files;
      if (sealed.lsn === before.lsn && sealed.chain === before.chain) continue;
      if (sealed.lsn >= before.lsn || before.lsn > applied.lsn) return files;
      this.#leftOverCount = index + 1;
      return files.slice(this.#leftOverCount);
    }
    return files;
  }

  async #readSegment(segment: Segment, isLast: boolean): Promise<SegmentEnd> {
    const { disk, onProgress } = this.#options;
    this.#segments.push(segment);
    this.#checkHeader(segment);
    const file = await disk.open(segment.path, { mode: 'read' });
    try {
      return await this.#readRecords(file, segment, isLast);
    } finally {
      await file.close();
      this.#doneBytes += segment.sizeBytes;
      onProgress?.(this.#doneBytes, this.#totalBytes);
    }
  }

  /** If the previous segment is damaged, its end is unknown, so this header's start position is trusted. */
  #checkHeader(segment: Segment): void {
    const { clusterId, before } = segment.header;
    const { path } = segment;
    this.#clusterId ??= clusterId;
    if (clusterId !== this.#clusterId) {
      this.#damage({
        path,
        offset: 16,
        reason: `the segment belongs to cluster ${clusterId}, expected ${this.#clusterId}`,
      });
    }
    if (this.#point !== undefined && (this.#point.lsn !== before.lsn || this.#point.chain !== before.chain)) {
      this.#damage({
        path,
        offset: 56,
        reason:
          `the segment follows LSN ${before.lsn} with chain ${before.chain}, ` +
          `but the one before it ends with LSN ${this.#point.lsn} and chain ${this.#point.chain}`,
      });
    }
    if (this.#point === undefined) this.#history = this.#historyBefore(before);
    this.#start ??= before;
    this.#point = before;
    this.#end = before;
  }

  async #readRecords(
    file: DiskFile,
    segment: Segment,
    isLast: boolean,
    from: SegmentBoundary = segment.boundaryBefore(0),
  ): Promise<SegmentEnd> {
    const { onProgress } = this.#options;
    const reader = new SegmentReader(file, segment, from, segment.sizeBytes);
    let lastMark: MarkKind | undefined;
    for (let record = await reader.next(); record !== undefined; record = await reader.next()) {
      lastMark = record.type === 'mark' ? record.mark.kind : undefined;
      if (record.type === 'mark') continue;
      const reason = this.#takeFrame(segment, record);
      if (reason !== undefined) {
        this.#damage({ path: segment.path, offset: record.offset, reason });
        return { state: 'whole', lastMark };
      }
      this.#options.onFrame?.(record);
      onProgress?.(this.#doneBytes + record.endOffset, this.#totalBytes);
    }
    const isPreparedSpace = isLast && reader.badReason !== undefined && (await reader.hasOnlyZerosLeft());
    if (reader.badReason !== undefined && !isPreparedSpace) {
      return this.#judgeBadBytes(file, segment, reader, isLast);
    }
    if (!isLast && lastMark !== 'seal') {
      this.#damage({
        path: segment.path,
        offset: Math.max(0, segment.sizeBytes - MARK_BYTES),
        reason: 'another segment follows, but this one does not end with a seal',
      });
    }
    return { state: 'whole', lastMark };
  }

  /**
   * Checks a frame's operations and epoch, and counts the frame. Its checksums are already verified.
   * @returns what is wrong with the frame, or undefined if it is valid.
   */
  #takeFrame(segment: Segment, { header, end, payload }: FrameRecord): string | undefined {
    try {
      const control = checkOperations(payload, header.operationCount);
      this.#history ??= this.#seededHistory(segment, header.epochNumber, control);
      this.#noteApplied(this.#point!);
      this.#history &&= historyAfter(this.#history, { ...header, chainBefore: this.#point!.chain }, control);
    } catch (error) {
      if (error instanceof OperationFormatError || isShiplogError(error, 'history-diverged')) {
        return error.message;
      }
      throw error;
    }
    this.#frameCount += 1;
    this.#operationCount += header.operationCount;
    this.#point = end;
    this.#end = end;
    return undefined;
  }

  async #judgeBadBytes(
    file: DiskFile,
    segment: Segment,
    reader: SegmentReader,
    isLast: boolean,
  ): Promise<SegmentEnd> {
    const { applied } = this.#options;
    const { path, sizeBytes } = segment;
    const { offset } = reader;
    const { lsn } = reader.point;
    const reason = reader.badReason!;
    const mark = isLast ? await findMarkAbove(file, segment, offset, lsn) : undefined;
    // A running node may still have been writing these bytes. The later mark proves that it has finished, so
    // read them again before reporting damage.
    if (
      mark !== undefined &&
      (await new SegmentReader(file, segment, reader, sizeBytes).next()) !== undefined
    ) {
      return this.#readRecords(file, segment, isLast, reader);
    }
    if (!isLast) {
      this.#damage({ path, offset, reason: `${reason}, and another segment follows` });
    } else if (applied !== undefined && applied.lsn > lsn) {
      this.#damage({ path, offset, reason: `${reason}, and the table has applied LSN ${applied.lsn}` });
    } else if (mark !== undefined) {
      this.#damage({
        path,
        offset,
        reason: `${reason}, and the mark at offset ${mark.offset} says that LSN ${mark.durableLsn} was durable`,
      });
    } else {
      return { state: 'torn', path, offset, bytes: sizeBytes - offset, reason };
    }
    return { state: 'whole', lastMark: undefined };
  }

  /**
   * Checks that the log covers the applied LSN, and that it has the chain of `base` if it still starts there.
   */
  #checkReach(start: LogPoint, end: LogPoint, fileCount: number): void {
    const { applied, base, directory } = this.#options;
    const [first, last] = [this.#segments[0], this.#segments.at(-1)];
    if (first !== undefined && base !== undefined && start.lsn === base.lsn && start.chain !== base.chain) {
      this.#damage({
        path: first.path,
        offset: 64,
        reason:
          `the log begins after LSN ${start.lsn} with chain ${start.chain}, ` +
          `but this directory's log began there with chain ${base.chain}`,
      });
    }
    if (applied === undefined || this.#damages.length > 0) return;
    if (fileCount === 0 && applied.lsn !== end.lsn) {
      this.#damage({
        path: directory,
        offset: 0,
        reason: `there is no segment, but the table has applied LSN ${applied.lsn}`,
      });
    } else if (first !== undefined && start.lsn > applied.lsn) {
      this.#damage({
        path: first.path,
        offset: 0,
        reason: `the log begins at LSN ${start.lsn + 1}, the table needs it from ${applied.lsn + 1} on`,
      });
    } else if (last !== undefined && end.lsn < applied.lsn) {
      this.#damage({
        path: last.path,
        offset: last.sizeBytes,
        reason: `the log ends with LSN ${end.lsn}, but the table has applied ${applied.lsn}`,
      });
    }
  }

  #endState(lastEnd: SegmentEnd): LogEndState {
    if (this.#damages.length > 0) return { state: 'damaged', damages: this.#damages };
    return lastEnd.state === 'torn'
      ? lastEnd
      : { state: 'clean', isStopped: lastEnd.lastMark === 'clean-stop' };
  }

  #damage(damage: LogDamage): void {
    this.#damages.push(damage);
    this.#point = undefined;
    this.#history = undefined;
  }

  #noteApplied(point: LogPoint): void {
    if (point.lsn === this.#options.applied?.lsn) {
      this.#atApplied ??= { chain: point.chain, history: this.#history };
    }
  }

  #historyBefore(point: LogPoint): EpochHistory | undefined {
    return point.lsn === 0 ? EpochHistory.EMPTY : undefined;
  }

  /**
   * Builds the epoch history at the start of the log. The log may start in the middle of an epoch.
   *
   * A log record carries its epoch's number, but not the epoch's id. The id normally comes from the segment
   * header. But the header may name a different epoch, if the segment was created for a write that never
   * happened. The id then comes from the database.
   */
  #seededHistory(
    segment: Segment,
    epochNumber: number,
    control: ControlOperation | undefined,
  ): EpochHistory | undefined {
    const epoch: EpochRef | null | undefined =
      control?.kind === 'epoch-begin'
        ? control.parent
        : segment.header.epoch.number === epochNumber
          ? segment.header.epoch
          : this.#options.applied?.history.epochs.find((each) => each.number === epochNumber);
    if (epoch === undefined) return undefined;
    if (epoch === null) return EpochHistory.EMPTY;
    return new EpochHistory([
      { number: epoch.number, id: epoch.id, firstLsn: 1, lastLsn: null, endChain: null },
    ]);
  }
}
