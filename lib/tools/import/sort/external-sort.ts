/**
 * A stable merge sort for more records than memory holds. It sorts one buffer of records at a time, and appends
 * it to a scratch file as a *run*. One pass then merges all runs, so each record is written at most once.
 *
 *     record   key bytes (2) | value bytes (4) | tag (6) | key | value
 *
 * The last run stays in memory, so a small input needs no file. The merge holds only the next key of each run,
 * and reads a value when its turn comes. Its memory therefore does not grow with the size of the values.
 */
import { KIB, MIB } from '../../../base/limits.ts';
import { ScratchFile } from './scratch-file.ts';

export interface SortOptions {
  /** The directory for the scratch file. */
  readonly directory?: string | undefined;
  readonly runBytes?: number;
}

export interface SortedRecord {
  readonly value: Buffer;
  readonly tag: number;
}

interface Run {
  readonly sizeBytes: number;
  readonly read: (offset: number, length: number) => Buffer;
}

/** A record that is not in a run yet. Its key has one character for each byte, and so compares as bytes do. */
interface BufferedRecord {
  readonly key: string;
  readonly start: number;
  readonly end: number;
}

const RUN_BYTES = 32 * MIB;
/** Bounds the heap that tiny records take. */
const RUN_RECORDS_MAX = 2 ** 18;
const READ_BYTES = { min: 4 * KIB, max: 256 * KIB };
const HEADER = { valueBytesAt: 2, tagAt: 6, tagBytes: 6, bytes: 12 };

export class ExternalSort implements Disposable {
  readonly #directory: string | undefined;
  readonly #runBytes: number;
  #file: ScratchFile | undefined;
  #runs: Run[] = [];
  #buffer = Buffer.alloc(0);
  #bufferedBytes = 0;
  #records: BufferedRecord[] = [];

  constructor({ directory, runBytes = RUN_BYTES }: SortOptions = {}) {
    this.#directory = directory;
    this.#runBytes = runBytes;
  }

  /**
   * Copies a record into the sort.
   * @param key has less than 64 KiB. Records are sorted by its UTF-8 bytes.
   * @param tag is a number that comes back with the value.
   * @throws ScratchError. The sort then still has all earlier records.
   */
  add(key: string, value: Buffer, tag = 0): void {
    const keyBytes = Buffer.byteLength(key);
    const sizeBytes = HEADER.bytes + keyBytes + value.length;
    if (this.#bufferedBytes + sizeBytes > this.#buffer.length || this.#records.length === RUN_RECORDS_MAX) {
      if (this.#records.length > 0) this.#spill();
      if (sizeBytes > this.#buffer.length) {
        this.#buffer = Buffer.allocUnsafe(Math.max(sizeBytes, this.#runBytes));
      }
    }
    const buffer = this.#buffer;
    const start = this.#bufferedBytes;
    const keyStart = start + HEADER.bytes;
    buffer.writeUInt16LE(keyBytes, start);
    buffer.writeUInt32LE(value.length, start + HEADER.valueBytesAt);
    buffer.writeUIntLE(tag, start + HEADER.tagAt, HEADER.tagBytes);
    buffer.write(key, keyStart);
    buffer.set(value, keyStart + keyBytes);
    this.#bufferedBytes += sizeBytes;
    this.#records.push({
      key: keyBytes === key.length ? key : buffer.toString('latin1', keyStart, keyStart + keyBytes),
      start,
      end: start + sizeBytes,
    });
  }

  /** Yields all records by key, and those with equal keys in the order of `add`. It can be called again. */
  *sorted(): Generator<SortedRecord, void> {
    const last = this.#sortBuffer();
    const runs = [
      ...this.#runs,
      {
        sizeBytes: last.length,
        read: (offset: number, length: number) => last.subarray(offset, offset + length),
      },
    ];
    const share = Math.floor(this.#runBytes / runs.length);
    const readBytes = Math.min(Math.max(share, READ_BYTES.min), READ_BYTES.max);
    const queue: RunReader[] = [];
    for (const [index, run] of runs.entries()) enqueue(queue, new RunReader(run, index, readBytes));
    for (let reader = queue.pop(); reader !== undefined; reader = queue.pop()) {
      yield reader.takeRecord();
      enqueue(queue, reader);
    }
  }

  /** Drops all records, and frees the scratch file. */
  clear(): void {
    this.#file?.close();
    this.#file = undefined;
    this.#runs = [];
    this.#records = [];
    this.#bufferedBytes = 0;
  }

  [Symbol.dispose](): void {
    this.clear();
  }

  #spill(): void {
    const file = (this.#file ??= ScratchFile.create(this.#directory));
    const start = file.append(this.#sortBuffer());
    this.#runs.push({
      sizeBytes: this.#bufferedBytes,
      read: (offset, length) => file.read(start + offset, length),
    });
    this.#records = [];
    this.#bufferedBytes = 0;
  }

  #sortBuffer(): Buffer {
    this.#records.sort((one, other) => (one.key < other.key ? -1 : one.key === other.key ? 0 : 1));
    const run = Buffer.allocUnsafe(this.#bufferedBytes);
    let offset = 0;
    for (const { start, end } of this.#records) offset += this.#buffer.copy(run, offset, start, end);
    return run;
  }
}

/** Moves the reader to its next key, if it has one. The queue is sorted, and ends with the smallest key. */
function enqueue(queue: RunReader[], reader: RunReader): void {
  if (!reader.advance()) return;
  let low = 0;
  for (let high = queue.length; low < high;) {
    const middle = (low + high) >>> 1;
    if (reader.precedes(queue[middle]!)) low = middle + 1;
    else high = middle;
  }
  queue.splice(low, 0, reader);
}

/** Reads a run by turns of `advance` and `takeRecord`. */
class RunReader {
  readonly #run: Run;
  readonly #runIndex: number;
  readonly #readBytes: number;
  #offset = 0;
  /** The part of the run that was read last. It is never overwritten, so values that point into it stay valid. */
  #window: Buffer = Buffer.alloc(0);
  #windowOffset = 0;
  #key = '';
  #valueBytes = 0;
  #tag = 0;

  constructor(run: Run, runIndex: number, readBytes: number) {
    this.#run = run;
    this.#runIndex = runIndex;
    this.#readBytes = readBytes;
  }

  /** Reads the next record's header and key. Returns false at the end of the run. */
  advance(): boolean {
    if (this.#offset === this.#run.sizeBytes) return false;
    const start = this.#consume(HEADER.bytes);
    const keyBytes = this.#window.readUInt16LE(start);
    this.#valueBytes = this.#window.readUInt32LE(start + HEADER.valueBytesAt);
    this.#tag = this.#window.readUIntLE(start + HEADER.tagAt, HEADER.tagBytes);
    const keyStart = this.#consume(keyBytes);
    this.#key = this.#window.toString('latin1', keyStart, keyStart + keyBytes);
    return true;
  }

  precedes(other: RunReader): boolean {
    return this.#key === other.#key ? this.#runIndex < other.#runIndex : this.#key < other.#key;
  }

  takeRecord(): SortedRecord {
    const start = this.#consume(this.#valueBytes);
    return { value: this.#window.subarray(start, start + this.#valueBytes), tag: this.#tag };
  }

  /** Brings the next `length` bytes into the window, and returns where they begin there. */
  #consume(length: number): number {
    const offset = this.#offset;
    if (offset + length > this.#windowOffset + this.#window.length) {
      const leftBytes = this.#run.sizeBytes - offset;
      this.#window = this.#run.read(offset, Math.min(Math.max(length, this.#readBytes), leftBytes));
      this.#windowOffset = offset;
    }
    this.#offset += length;
    return offset - this.#windowOffset;
  }
}
