/**
 * Reads the durable log from a given LSN, and continues as it grows. It yields the raw bytes of frames in
 * chunks, and skips the marks.
 *
 * Recent bytes come from memory, and older ones from the segment file, at the same offsets. A stalled reader
 * keeps at most one chunk in memory.
 */
import { crc32 } from 'node:zlib';
import type { LogPoint } from '../../protocol/epoch-history.ts';
import { ShiplogError, assert, messageOf } from '../../base/errors.ts';
import { LIMITS } from '../../base/limits.ts';
import { type Disk, type DiskFile, isUnreadable } from '../../env/disk/disk.ts';
import { FRAME_HEADER_BYTES, FRAME_MAGIC, chainOverHeader, decodeFrameHeader, lastLsnOf } from './frame.ts';
import { damaged } from './log-damage.ts';
import { MARK_BYTES, MARK_MAGIC } from './mark.ts';
import type { Segment } from './segment.ts';
import { SEGMENT_HEADER_BYTES } from './segment-header.ts';
import { SegmentReader } from './segment-reader.ts';
import type { UnsyncedGroup } from './unsynced-group.ts';
import type { Wal } from './wal.ts';

export interface WalChunk {
  /** At most `LIMITS.streamChunkBytes` of frames. */
  readonly bytes: Buffer;
  /** The segment's salt, with which the receiver verifies the frame headers. */
  readonly salt: Buffer;
  /** Only after the end of a frame may the sender insert another message, such as a heartbeat. */
  readonly endsFrame: boolean;
  /** The end of the last complete frame, in this chunk or an earlier one. */
  readonly throughLsn: number;
}

export class WalCursor {
  readonly #wal: Wal;
  readonly #disk: Disk;
  readonly #chunkBytes: number;
  /** Undefined only while the log has no segments. */
  #segment: Segment | undefined;
  #offset: number;
  #point: LogPoint;
  /** The progress through a partly read frame. Undefined between frames. */
  #frame: { remainingBytes: number; chain: number; readonly expected: LogPoint } | undefined;
  #file: DiskFile | undefined;

  private constructor(
    wal: Wal,
    disk: Disk,
    start: { segment: Segment | undefined; offset: number; point: LogPoint },
    chunkBytes: number,
  ) {
    assert(chunkBytes >= 2 * FRAME_HEADER_BYTES, `chunks of ${chunkBytes} bytes are too small`);
    this.#wal = wal;
    this.#disk = disk;
    this.#segment = start.segment;
    this.#offset = start.offset;
    this.#point = start.point;
    this.#chunkBytes = chunkBytes;
  }

  /**
   * Opens a cursor that reads the log after `afterLsn`. That LSN must be the last one of a batch.
   * @throws ShiplogError `position-gone` if the log no longer reaches back to `afterLsn`.
   * @throws ShiplogError `chain-mismatch` if `afterLsn` is beyond the log's durable end or inside a batch.
   */
  static async open(
    wal: Wal,
    disk: Disk,
    afterLsn: number,
    chunkBytes: number = LIMITS.streamChunkBytes,
  ): Promise<WalCursor> {
    const { end, segments } = wal;
    if (afterLsn === end.lsn) {
      const last = segments.at(-1);
      return new WalCursor(
        wal,
        disk,
        { segment: last, offset: last?.sizeBytes ?? SEGMENT_HEADER_BYTES, point: end },
        chunkBytes,
      );
    }
    if (afterLsn > end.lsn) {
      throw new ShiplogError('chain-mismatch', `LSN ${afterLsn} is above the durable end ${end.lsn}`);
    }
    const segment = segments.findLast((each) => each.header.before.lsn <= afterLsn);
    if (segment === undefined) {
      throw new ShiplogError(
        'position-gone',
        `the log begins at LSN ${wal.start.lsn + 1}, asked for ${afterLsn + 1}; take a snapshot`,
      );
    }
    const cursor = new WalCursor(wal, disk, { segment, offset: 0, point: segment.header.before }, chunkBytes);
    try {
      await cursor.#seek(segment, afterLsn);
    } catch (error) {
      await cursor.close();
      throw error;
    }
    return cursor;
  }

  /** The end of the last complete frame yielded so far, or the point at which the cursor was opened. */
  get point(): LogPoint {
    return this.#point;
  }

  /** The number of bytes that are left of a frame which the last chunk has begun. It is 0 between frames. */
  get openFrameBytes(): number {
    return this.#frame?.remainingBytes ?? 0;
  }

  /** Returns true if the group's frames are the next ones, in the segment that the cursor is reading. */
  isBefore(group: UnsyncedGroup): boolean {
    return this.#segment === group.segment && this.#point.lsn === group.afterLsn;
  }

  /** Moves past a group that the reader has received early, and that is durable by now. */
  skip(group: UnsyncedGroup): void {
    assert(
      this.isBefore(group) && group.end.lsn <= this.#wal.end.lsn,
      'a cursor skips the next durable group',
    );
    this.#offset = group.endOffset;
    this.#point = group.end;
  }

  async #seek(segment: Segment, afterLsn: number): Promise<void> {
    const boundary = segment.boundaryBefore(afterLsn);
    this.#offset = boundary.offset;
    this.#point = boundary.point;
    if (boundary.point.lsn === afterLsn) return;
    this.#file = await this.#openFile(segment);
    const reader = new SegmentReader(this.#file, segment, boundary, segment.sizeBytes);
    const next = (): Promise<unknown> =>
      reader.next().catch((error: unknown) => this.#readFailed(segment, reader.offset, error));
    while (reader.point.lsn < afterLsn && (await next()) !== undefined);
    if (reader.badReason !== undefined) throw this.#damage(segment, reader.offset, reader.badReason);
    if (reader.point.lsn !== afterLsn) {
      throw new ShiplogError(
        'chain-mismatch',
        `LSN ${afterLsn} is within a batch, which ends with LSN ${reader.point.lsn}: ` +
          'ask for what comes after that',
      );
    }
    this.#offset = reader.offset;
    this.#point = reader.point;
  }

  /**
   * Returns the next chunk, or undefined if the cursor is at the durable end of the log. In that case the
   * caller should wait until `wal.durable` exceeds `point.lsn`.
   * @param endsWithOpenFrame makes the chunk end with the frame that the last chunk has begun, if there is one.
   * @throws ShiplogError `position-gone` if retention has removed the next segment, `log-damaged` if a frame
   * fails verification.
   */
  async next(endsWithOpenFrame = false): Promise<WalChunk | undefined> {
    const openBytes = endsWithOpenFrame ? this.#frame?.remainingBytes : undefined;
    const bytesMax = Math.min(this.#chunkBytes, openBytes ?? Infinity);
    const parts: Buffer[] = [];
    let isBorrowed = false;
    let size = 0;
    while (size < bytesMax) {
      if (this.#segment === undefined || this.#offset === this.#segment.sizeBytes) {
        // A chunk carries only one salt, so it must not span two segments.
        if (size > 0 || !(await this.#enterNextSegment())) break;
        continue;
      }
      const cached = this.#wal.tail.at(this.#segment, this.#offset);
      isBorrowed ||= cached !== undefined;
      if (cached === undefined && size > 0) break;
      const available = cached ?? (await this.#readFile(this.#segment));
      const offsetBefore = this.#offset;
      size += this.#take(available, bytesMax - size, this.#segment, parts);
      // The next frame's header does not fit into this chunk.
      if (this.#offset === offsetBefore) break;
    }
    if (size === 0) return undefined;
    return {
      // A later append may overwrite bytes that are borrowed from the log's cache.
      bytes: isBorrowed ? Buffer.concat(parts) : joined(parts, this.#chunkBytes),
      salt: this.#segment!.header.frameSalt,
      endsFrame: this.#frame === undefined,
      throughLsn: this.#point.lsn,
    };
  }

  async #enterNextSegment(): Promise<boolean> {
    const { segments } = this.#wal;
    const next = segments.find(
      (segment) => segment.header.before.lsn >= this.#point.lsn && segment !== this.#segment,
    );
    if (next === undefined) return false;
    if (next.header.before.lsn !== this.#point.lsn) {
      throw new ShiplogError(
        'position-gone',
        `the log now begins at LSN ${next.firstLsn}, asked for ${this.#point.lsn + 1}; take a snapshot`,
      );
    }
    await this.#file?.close();
    this.#file = undefined;
    this.#segment = next;
    this.#offset = SEGMENT_HEADER_BYTES;
    return true;
  }

  async #readFile(segment: Segment): Promise<Buffer> {
    this.#file ??= await this.#openFile(segment);
    // The caller may still be sending the previous buffer, so allocate a new one.
    const bytes = Buffer.allocUnsafeSlow(Math.min(this.#chunkBytes, segment.sizeBytes - this.#offset));
    const count = await this.#file
      .readAt(this.#offset, bytes)
      .catch((error: unknown) => this.#readFailed(segment, this.#offset, error));
    if (count < bytes.length) {
      throw this.#damage(segment, this.#offset + count, 'the file is shorter than what was synced');
    }
    return bytes;
  }

  async #openFile(segment: Segment): Promise<DiskFile> {
    try {
      return await this.#disk.open(segment.path, { mode: 'read' });
    } catch (error) {
      if (this.#wal.segments.includes(segment)) return this.#readFailed(segment, 0, error);
      throw new ShiplogError(
        'position-gone',
        `the segment that holds LSN ${this.#point.lsn + 1} was removed; take a snapshot`,
        { cause: error },
      );
    }
  }

  /**
   * Moves the cursor through `available`, the segment's bytes from its offset on, and adds the frames to
   * `parts`.
   * @returns the number of bytes added.
   */
  #take(available: Buffer, bytesMax: number, segment: Segment, parts: Buffer[]): number {
    let at = 0;
    let added = 0;
    let partStart = 0;
    const endPart = (): void => {
      if (at > partStart) parts.push(available.subarray(partStart, at));
    };
    while (at < available.length && added < bytesMax) {
      if (this.#frame !== undefined) {
        const count = Math.min(this.#frame.remainingBytes, available.length - at, bytesMax - added);
        this.#frame.chain = crc32(available.subarray(at, at + count), this.#frame.chain);
        this.#frame.remainingBytes -= count;
        at += count;
        added += count;
        if (this.#frame.remainingBytes === 0) this.#finishFrame(segment, this.#offset + at);
        continue;
      }
      const left = available.length - at;
      const magic = left >= 4 ? available.readUInt32LE(at) : 0;
      if (magic === MARK_MAGIC && left >= MARK_BYTES) {
        endPart();
        at += MARK_BYTES;
        partStart = at;
        continue;
      }
      // A frame's header must not be split between two chunks. A later call starts again at the header.
      if (
        (left < FRAME_HEADER_BYTES && this.#offset + available.length < segment.sizeBytes) ||
        bytesMax - added < FRAME_HEADER_BYTES
      ) {
        break;
      }
      this.#beginFrame(available, at, magic, segment);
      at += FRAME_HEADER_BYTES;
      added += FRAME_HEADER_BYTES;
    }
    endPart();
    this.#offset += at;
    return added;
  }

  #beginFrame(available: Buffer, at: number, magic: number, segment: Segment): void {
    const isWhole = magic === FRAME_MAGIC && available.length - at >= FRAME_HEADER_BYTES;
    const header = isWhole ? decodeFrameHeader(available, at, segment.frameSeed) : undefined;
    if (header === undefined || header.firstLsn !== this.#point.lsn + 1) {
      throw this.#damage(segment, this.#offset + at, 'no frame begins here');
    }
    this.#frame = {
      remainingBytes: header.payloadBytes,
      chain: chainOverHeader(available, at, this.#point.chain),
      expected: { lsn: lastLsnOf(header), chain: header.chain },
    };
  }

  #finishFrame(segment: Segment, endOffset: number): void {
    const { chain, expected } = this.#frame!;
    if (chain !== expected.chain) {
      throw this.#damage(
        segment,
        endOffset,
        `the frame that ends here at LSN ${expected.lsn} does not match its chain`,
      );
    }
    this.#point = expected;
    this.#frame = undefined;
  }

  #readFailed(segment: Segment, offset: number, error: unknown): never {
    throw isUnreadable(error) ? this.#damage(segment, offset, messageOf(error)) : error;
  }

  /** Marks the segment as damaged, and returns the error to throw. */
  #damage(segment: Segment, offset: number, what: string): Error {
    const error = damaged(segment.path, offset, what);
    this.#wal.noteDamage(segment, error);
    return error;
  }

  async close(): Promise<void> {
    await this.#file?.close();
    this.#file = undefined;
  }
}

/**
 * Copies even a single part if it is a slice of a buffer larger than `chunkBytes`, so that a slow reader does
 * not keep that buffer in memory.
 */
function joined(parts: readonly Buffer[], chunkBytes: number): Buffer {
  const only = parts.length === 1 ? parts[0]! : undefined;
  if (only !== undefined && only.buffer.byteLength <= chunkBytes) return only;
  return Buffer.concat(parts);
}
