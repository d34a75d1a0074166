/**
 * The temporary file of an external sort. It has no name, so the system frees it however the process ends. Its
 * chunks are checked when they are read back.
 */
import { dirname } from 'node:path';
import { crc32 } from 'node:zlib';
import { DiskFullError, ShiplogError } from '../../base/errors.ts';
import { type Disk, type DiskFile, writeFully } from '../disk/disk.ts';

export interface RunFileOptions {
  readonly disk: Disk;
  /** No other file may have this name. It is in use only until the file is open. */
  readonly path: string;
  /** Returns the bytes that must stay free on the disk beside a file of this size. By default, it may fill the disk. */
  readonly spareBytes?: (fileBytes: number) => number;
  /** Syncs each write. The kernel would otherwise write in bursts, which delay the syncs of other files. */
  readonly dataSync?: boolean;
}

/**
 * Reads the chunk into `memory` if it fits there.
 * @throws ShiplogError `store-failed` if the bytes have changed.
 */
export type ReadChunk = (memory: Buffer) => Promise<Buffer>;

export class RunFile {
  readonly #file: DiskFile;
  readonly #options: RunFileOptions;
  #sizeBytes = 0;

  static async create(options: RunFileOptions): Promise<RunFile> {
    const { disk, path, dataSync = false } = options;
    const file = await disk.open(path, { mode: 'create', dataSync });
    try {
      await disk.remove(path);
    } catch (error) {
      await file.close();
      throw error;
    }
    return new RunFile(file, options);
  }

  private constructor(file: DiskFile, options: RunFileOptions) {
    this.#file = file;
    this.#options = options;
  }

  /** @throws DiskFullError, or another system error. The earlier chunks can then still be read. */
  async append(chunks: readonly Buffer[]): Promise<ReadChunk[]> {
    await this.#requireRoom(chunks.reduce((sum, { length }) => sum + length, 0));
    await writeFully(this.#file, this.#sizeBytes, ...chunks);
    return chunks.map((chunk) => {
      const read = this.#read.bind(this, this.#sizeBytes, chunk.length, crc32(chunk));
      this.#sizeBytes += chunk.length;
      return read;
    });
  }

  close(): Promise<void> {
    return this.#file.close();
  }

  /** Asks before each write, because others fill the disk too. */
  async #requireRoom(addedBytes: number): Promise<void> {
    const { disk, path, spareBytes } = this.#options;
    if (spareBytes === undefined) return;
    const leftBytes = (await disk.freeBytes(dirname(path))) - addedBytes;
    if (leftBytes >= spareBytes(this.#sizeBytes + addedBytes)) return;
    throw new DiskFullError(`there is too little room to sort in ${dirname(path)}`);
  }

  async #read(offset: number, sizeBytes: number, checksum: number, memory: Buffer): Promise<Buffer> {
    const bytes = sizeBytes <= memory.length ? memory.subarray(0, sizeBytes) : Buffer.allocUnsafe(sizeBytes);
    if ((await this.#file.readAt(offset, bytes)) === sizeBytes && crc32(bytes) === checksum) return bytes;
    throw new ShiplogError(
      'store-failed',
      'a temporary file did not read back as it was written: check the disk',
    );
  }
}
