/**
 * A run is a sorted list of records. It is stored in chunks of whole records, so that many runs can be read side
 * by side.
 *
 *     record   key bytes (4) | value bytes (4) | key | value
 */
import { sortRanges } from '../../base/sort-ranges.ts';
import type { ReadChunk } from './run-file.ts';

const HEADER = { valueBytesAt: 4, bytes: 8 };

export interface Chunk {
  readonly firstKey: string;
  readonly read: ReadChunk;
}

export interface Run {
  readonly chunks: readonly Chunk[];
  /** The memory that reading the chunks takes. A chunk with a single record may need more. */
  readonly chunkBytes: number;
}

/** A record within `bytes`. */
export interface SortedRecord {
  /** The key's bytes as Latin-1. Such strings compare as their bytes do. */
  readonly key: string;
  readonly bytes: Buffer;
  readonly keyStart: number;
  readonly valueStart: number;
  readonly end: number;
}

/** Gathers the records of one run. */
export class RunBuffer {
  sizeBytes = 0;
  #bytes = Buffer.alloc(0);
  #keyStarts: number[] = [];

  get count(): number {
    return this.#keyStarts.length;
  }

  add(key: string | Uint8Array, valueParts: readonly Uint8Array[]): void {
    const keyStart = this.sizeBytes + HEADER.bytes;
    const valueStart = keyStart + key.length;
    let end = valueStart;
    for (const part of valueParts) end += part.length;
    if (end > this.#bytes.length) {
      const larger = Buffer.allocUnsafe(2 * end);
      this.#bytes.copy(larger, 0, 0, this.sizeBytes);
      this.#bytes = larger;
    }
    const bytes = this.#bytes;
    bytes.writeUInt32LE(key.length, this.sizeBytes);
    bytes.writeUInt32LE(end - valueStart, this.sizeBytes + HEADER.valueBytesAt);
    if (typeof key === 'string') bytes.write(key, keyStart, 'latin1');
    else bytes.set(key, keyStart);
    let at = valueStart;
    for (const part of valueParts) {
      bytes.set(part, at);
      at += part.length;
    }
    this.#keyStarts.push(keyStart);
    this.sizeBytes = end;
  }

  /** Yields copies of the records, in order. Only a chunk with a single record is larger than `chunkBytes`. */
  *sortedChunks(chunkBytes: number): Generator<Buffer, void> {
    const bytes = this.#bytes;
    const starts = new Uint32Array(this.#keyStarts);
    const ends = starts.map((start) => start + bytes.readUInt32LE(start - HEADER.bytes));
    let chunk = Buffer.alloc(0);
    let filled = 0;
    for (const index of sortRanges(bytes, starts, ends)) {
      const start = starts[index]! - HEADER.bytes;
      const end = index + 1 < starts.length ? starts[index + 1]! - HEADER.bytes : this.sizeBytes;
      if (filled + end - start > chunk.length) {
        if (filled > 0) yield chunk.subarray(0, filled);
        chunk = Buffer.allocUnsafe(Math.max(chunkBytes, end - start));
        filled = 0;
      }
      filled += bytes.copy(chunk, filled, start, end);
    }
    if (filled > 0) yield chunk.subarray(0, filled);
  }

  clear(): void {
    this.#keyStarts = [];
    this.sizeBytes = 0;
  }
}

/** Knows the next key of a run without reading its chunk, so a large value is in memory only when it is next. */
export class RunReader {
  /** Undefined at the end of the run. */
  key: string | undefined;
  /** Later runs have higher numbers. */
  readonly number: number;
  readonly #chunks: readonly Chunk[];
  /** A new buffer for each chunk would live long enough to wait for a full garbage collection, with hundreds of others. */
  readonly #memory: Buffer;
  #chunkIndex = 0;
  #record: SortedRecord | undefined;

  constructor({ chunks, chunkBytes }: Run, number: number) {
    this.#chunks = chunks;
    this.#memory = Buffer.allocUnsafeSlow(chunkBytes);
    this.number = number;
    this.key = chunks[0]?.firstKey;
  }

  get isLoaded(): boolean {
    return this.#record !== undefined;
  }

  async load(): Promise<void> {
    this.#record = recordAt(await this.#chunks[this.#chunkIndex]!.read(this.#memory), 0);
  }

  /** Returns the next record, which must be loaded. It stays valid when the next chunk is read. */
  take(): SortedRecord {
    const record = this.#record!;
    const { bytes, end } = record;
    this.#record = end < bytes.length ? recordAt(bytes, end) : undefined;
    if (this.#record === undefined) this.#chunkIndex += 1;
    this.key = this.#record?.key ?? this.#chunks[this.#chunkIndex]?.firstKey;
    return bytes.length <= this.#memory.length ? copyOf(record) : record;
  }
}

function copyOf({ key, bytes, keyStart, valueStart, end }: SortedRecord): SortedRecord {
  const copy = Buffer.allocUnsafe(end - keyStart);
  bytes.copy(copy, 0, keyStart, end);
  return { key, bytes: copy, keyStart: 0, valueStart: valueStart - keyStart, end: copy.length };
}

export function recordAt(bytes: Buffer, start: number): SortedRecord {
  const keyStart = start + HEADER.bytes;
  const valueStart = keyStart + bytes.readUInt32LE(start);
  const end = valueStart + bytes.readUInt32LE(start + HEADER.valueBytesAt);
  return { key: bytes.toString('latin1', keyStart, valueStart), bytes, keyStart, valueStart, end };
}
