/**
 * A cursor that reads the log from a given LSN, and continues as the log grows. The cursor reads only what is
 * already durable. It yields the raw bytes of the data records ("frames") in chunks. It skips the "marks",
 * which are local records of how far the log is synced.
 *
 * Recent bytes come from memory, and older bytes come from the segment file. An offset means the same in both
 * sources, so the same code reads both. A stalled reader keeps at most one chunk in memory.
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
  /** The raw bytes of data records (frames). The length is at most `LIMITS.streamChunkBytes`. */
  readonly bytes: Buffer;
  /**
   * The random salt of the log segment that `bytes` come from. The receiver needs the salt to verify the
   * checksums of the record headers.
   */
  readonly salt: Buffer;
  /**
   * True if the chunk ends with a complete log record. Only then may the sender insert another message, such
   * as a heartbeat, into the stream.
   */
  readonly endsFrame: boolean;
  /** The LSN up to which the cursor has yielded complete records, including the records in this chunk. */
  readonly throughLsn: number;
}

export class WalCursor {
  readonly #wal: Wal;
  readonly #disk: Disk;
  readonly #chunkBytes: number;
  /** The segment being read. It is undefined only while the log has no segments. */
  #segment: Segment | undefined;
  #offset: number;
  /** The end of the last complete frame that the cursor has read. */
  #point: LogPoint;
  /** The progress through a log record that is only partly read. Undefined between records. */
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
   * @throws ShiplogError `position-gone` if retention has removed the next segment, `log-damaged` if a frame
   * fails verification.
   */
  async next(): Promise<WalChunk | undefined> {
    const parts: Buffer[] = [];
    let isBorrowed = false;
    let size = 0;
    while (size < this.#chunkBytes) {
      if (this.#segment === undefined || this.#offset === this.#segment.sizeBytes) {
        // A chunk must not span two segments. Each segment salts its checksums differently, and a chunk
        // carries only one salt.
        if (size > 0 || !(await this.#enterNextSegment())) break;
        continue;
      }
      const cached = this.#wal.tail.at(this.#segment, this.#offset);
      isBorrowed ||= cached !== undefined;
      if (cached === undefined && size > 0) break;
      const available = cached ?? (await this.#readFile(this.#segment));
      const offsetBefore = this.#offset;
      size += this.#take(available, this.#chunkBytes - size, this.#segment, parts);
      // Nothing was added, which means that the next record's header does not fit into this chunk. End the
      // chunk.
      if (this.#offset === offsetBefore) break;
    }
    if (size === 0) return undefined;
    return {
      // Copy the bytes if they point into the log's cache of recent writes (`isBorrowed`). A later append may
      // overwrite that memory.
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
    // Allocate a new buffer for each read. The caller may still be sending the previous buffer to a socket.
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
   * Moves the cursor through `available`, and adds the bytes of data records (frames) to `parts`. It skips
   * the log's bookkeeping records (marks).
   * @param available the segment's bytes from the cursor's offset on.
   * @returns the number of bytes added to `parts`.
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
      // A record's header must not be split between two chunks. So stop if the header is only partly read, or
      // if it does not fit into this chunk. A later call starts again at the header.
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

  /**
   * Marks the segment as damaged, and returns the error to throw. From then on, followers that need the
   * segment are told to fetch a snapshot.
   */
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
 * Joins the parts into one buffer. A single part needs no copy, unless it is a slice of a buffer larger than
 * `chunkBytes`. Such a slice is copied, so that a slow consumer does not keep the large buffer in memory.
 */
function joined(parts: readonly Buffer[], chunkBytes: number): Buffer {
  const only = parts.length === 1 ? parts[0]! : undefined;
  if (only !== undefined && only.buffer.byteLength <= chunkBytes) return only;
  return Buffer.concat(parts);
}
