/**
 * The segment file that the log appends to.
 *
 * It is opened with O_DSYNC, so data is durable when a write returns. A separate sync would cost a second
 * call through Node's thread pool. On macOS, where O_DSYNC is not enough, `RealDisk` makes that call.
 *
 * The file is filled with zeros ahead of the log's end. Overwriting zeros takes a third less time than
 * extending the file, because the file system need not write its journal. The cost is that every byte is
 * written twice. Readers treat zeros after the last record as the end of the log.
 */
import { isDiskFull } from '../../base/errors.ts';
import { KIB, MIB } from '../../base/limits.ts';
import { type DiskFile, writeFully } from '../../env/disk/disk.ts';

const ZEROS = Buffer.alloc(1 * MIB);
/** One preallocation adds at most this fraction of the segment size to the file. */
const ZEROS_SHARE = 1 / 16;
/**
 * After a larger write, the log preallocates only `FEW_ZEROS_BYTES`, because writing every byte twice would
 * be slower than extending the file. Those few zeros let deletes be logged on a full disk.
 */
const SMALL_GROUP_BYTES_MAX = 128 * KIB;
const FEW_ZEROS_BYTES = 64 * KIB;

/** Returns how many zeros a new segment file starts with, so that deletes can be logged on a full disk. */
export function fewZerosBytes(segmentBytes: number): number {
  return Math.min(FEW_ZEROS_BYTES, Math.floor(segmentBytes * ZEROS_SHARE));
}

export class SegmentFile {
  readonly #file: DiskFile;
  #zeroBytes: number;
  /** The size of the file, including the preallocated zeros. */
  #sizeBytes: number;

  /**
   * @param sizeBytes the current size of the file. Only zeros may follow the log's last record.
   * @param segmentBytes the size at which the log starts a new segment.
   */
  constructor(file: DiskFile, sizeBytes: number, segmentBytes: number) {
    this.#file = file;
    this.#sizeBytes = sizeBytes;
    this.#zeroBytes = Math.min(ZEROS.length, Math.floor(segmentBytes * ZEROS_SHARE));
  }

  /** Returns true if a write that ends at `endOffset` would not make the file grow. */
  isAllocated(endOffset: number): boolean {
    return endOffset <= this.#sizeBytes;
  }

  /**
   * Writes at `offset`, the end of the log, and preallocates more space if that uses it up.
   * @throws DiskFullError. The caller must then remove the partial write with `cut`.
   */
  append(offset: number, bytes: Uint8Array): Promise<void> {
    if (this.isAllocated(offset + bytes.length)) return writeFully(this.#file, offset, bytes);
    return this.#zeroBytes > 0 ? this.#appendWithZeros(offset, bytes) : this.#extend(offset, bytes);
  }

  async #extend(offset: number, bytes: Uint8Array): Promise<void> {
    await writeFully(this.#file, offset, bytes);
    this.#sizeBytes = offset + bytes.length;
  }

  async #appendWithZeros(offset: number, bytes: Uint8Array): Promise<void> {
    const end = offset + bytes.length;
    const zeroBytes =
      bytes.length <= SMALL_GROUP_BYTES_MAX ? this.#zeroBytes : Math.min(this.#zeroBytes, FEW_ZEROS_BYTES);
    if (zeroBytes > FEW_ZEROS_BYTES) await this.#file.prepareSmallWrites?.(end, zeroBytes, bytes.length);
    try {
      await writeFully(this.#file, offset, bytes, ZEROS.subarray(0, zeroBytes));
      this.#sizeBytes = end + zeroBytes;
    } catch (error) {
      if (!isDiskFull(error)) throw error;
      // The disk is nearly full, so stop preallocating for the rest of this segment.
      this.#zeroBytes = 0;
      await writeFully(this.#file, offset, bytes);
      await this.#file.truncate(end);
      this.#sizeBytes = end;
    }
  }

  /**
   * Writes the file's last record at `offset`, and removes the unused preallocated space.
   * @throws DiskFullError. The caller must then remove the partial write with `cut`.
   */
  async appendLast(offset: number, bytes: Uint8Array): Promise<void> {
    if (offset < this.#sizeBytes) await this.cut(offset);
    await this.#extend(offset, bytes);
  }

  /** Truncates the file at `offset`. The truncation is durable after the next sync. */
  async cut(offset: number): Promise<void> {
    await this.#file.truncate(offset);
    this.#sizeBytes = offset;
  }

  sync(): Promise<void> {
    return this.#file.sync();
  }

  close(): Promise<void> {
    return this.#file.close();
  }
}
