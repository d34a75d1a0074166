/**
 * A temporary file of runs, which are lists of operations with their LSNs. A run is stored in chunks, so that many
 * runs can be read side by side.
 *
 *   chunk   the LSN of each operation as f64 | the operations, as in the log
 */
import { crc32 } from 'node:zlib';
import { ShiplogError } from '../../base/errors.ts';
import { type DiskFile, writeFully } from '../../env/disk/disk.ts';
import { OperationCursor } from '../../protocol/operation-codec.ts';

/** Only a chunk with a single operation is larger. */
const CHUNK_BYTES = 256 * 1024;
const LSN_BYTES = 8;

export interface LoggedOperation {
  /** The key's bytes as Latin-1, so that keys compare as in the table. */
  readonly key: string;
  readonly lsn: number;
  readonly payload: Buffer;
  readonly start: number;
  readonly end: number;
}

interface Chunk {
  readonly offset: number;
  readonly sizeBytes: number;
  readonly checksum: number;
  readonly count: number;
  readonly firstKey: string;
}

export class RunFile {
  sizeBytes = 0;
  readonly #file: DiskFile;

  constructor(file: DiskFile) {
    this.#file = file;
  }

  async append(operations: readonly LoggedOperation[]): Promise<RunReader> {
    const chunks: Chunk[] = [];
    let first = 0;
    let sizeBytes = 0;
    for (const [index, operation] of operations.entries()) {
      sizeBytes += sizeOf(operation);
      const next = operations[index + 1];
      if (next !== undefined && sizeBytes + sizeOf(next) <= CHUNK_BYTES) continue;
      chunks.push(await this.#write(operations.slice(first, index + 1), sizeBytes));
      first = index + 1;
      sizeBytes = 0;
    }
    return new RunReader(this.#file, chunks);
  }

  async #write(operations: readonly LoggedOperation[], sizeBytes: number): Promise<Chunk> {
    const bytes = Buffer.allocUnsafe(sizeBytes);
    let at = operations.length * LSN_BYTES;
    for (const [index, { lsn, payload, start, end }] of operations.entries()) {
      bytes.writeDoubleLE(lsn, index * LSN_BYTES);
      at += payload.copy(bytes, at, start, end);
    }
    const offset = this.sizeBytes;
    await writeFully(this.#file, offset, bytes);
    this.sizeBytes += sizeBytes;
    return {
      offset,
      sizeBytes,
      checksum: crc32(bytes),
      count: operations.length,
      firstKey: operations[0]!.key,
    };
  }
}

/** An operation that has been read. The cursor is valid until its reader advances. */
export interface RunEntry {
  readonly bytes: Buffer;
  readonly cursor: OperationCursor;
  lsn: number;
}

/** Knows the next key of a run without reading its chunk, so a large value is in memory only at its turn. */
export class RunReader {
  /** Undefined at the end of the run. */
  key: string | undefined;
  /** Undefined until `load` has read the chunk. */
  entry: RunEntry | undefined;
  readonly #file: DiskFile;
  readonly #chunks: readonly Chunk[];
  #chunkIndex = 0;
  #entryIndex = 0;

  constructor(file: DiskFile, chunks: readonly Chunk[]) {
    this.#file = file;
    this.#chunks = chunks;
    this.key = chunks[0]?.firstKey;
  }

  async load(): Promise<RunEntry> {
    const { offset, sizeBytes, checksum, count } = this.#chunks[this.#chunkIndex]!;
    const bytes = Buffer.allocUnsafe(sizeBytes);
    if ((await this.#file.readAt(offset, bytes)) !== sizeBytes || crc32(bytes) !== checksum) {
      throw new ShiplogError(
        'store-failed',
        'a temporary file did not read back as it was written: check the disk',
      );
    }
    const cursor = new OperationCursor(bytes, count * LSN_BYTES);
    cursor.next();
    this.#entryIndex = 0;
    this.entry = { bytes, cursor, lsn: bytes.readDoubleLE(0) };
    return this.entry;
  }

  advance(): void {
    const entry = this.entry!;
    const { bytes, cursor } = entry;
    if (cursor.next()) {
      this.#entryIndex += 1;
      entry.lsn = bytes.readDoubleLE(this.#entryIndex * LSN_BYTES);
      this.key = bytes.toString('latin1', cursor.keyStart, cursor.valueStart);
    } else {
      this.#chunkIndex += 1;
      this.entry = undefined;
      this.key = this.#chunks[this.#chunkIndex]?.firstKey;
    }
  }
}

function sizeOf({ start, end }: LoggedOperation): number {
  return LSN_BYTES + end - start;
}
