/**
 * A stable merge sort for more records than memory holds. It sorts one buffer of records at a time, and appends
 * it to a temporary file as a *run*. One pass then merges all runs, so each record is written at most once.
 *
 * The last run stays in memory, so a small input needs no file.
 */
import { KIB, MIB } from '../../base/limits.ts';
import type { RunFile } from './run-file.ts';
import { type Chunk, type Run, RunBuffer, RunReader, type SortedRecord, recordAt } from './run.ts';

const RUN_BYTES = 32 * MIB;
/** Bounds the memory that tiny records take besides their bytes. */
const RUN_RECORDS_MAX = 2 ** 20;
const CHUNK_BYTES = { min: 16 * KIB, max: 256 * KIB };
const WRITE_BYTES = MIB;
/** The merge yields groups of about this size. */
const GROUP_BYTES = 64 * KIB;

export class ExternalSort implements AsyncDisposable {
  readonly #createFile: () => Promise<RunFile>;
  readonly #runBytes: number;
  #file: RunFile | undefined;
  #runs: Run[] = [];
  #buffer = new RunBuffer();

  /** @param createFile is called by the first `spill`. */
  constructor(createFile: () => Promise<RunFile>, runBytes = RUN_BYTES) {
    this.#createFile = createFile;
    this.#runBytes = runBytes;
  }

  /** True if the caller should `spill` before it adds much more. */
  get isFull(): boolean {
    return this.#buffer.sizeBytes >= this.#runBytes || this.#buffer.count >= RUN_RECORDS_MAX;
  }

  /** Copies a record into the sort. A key that is a string has one character for each byte, as in Latin-1. */
  add(key: string | Uint8Array, ...valueParts: readonly Uint8Array[]): void {
    this.#buffer.add(key, valueParts);
  }

  /**
   * Moves the records in memory to the file.
   * @throws DiskFullError, or another system error. The sort then still has all its records.
   */
  async spill(): Promise<void> {
    if (this.#buffer.count === 0) return;
    const file = (this.#file ??= await this.#createFile());
    // The merge holds one chunk of each run. Later runs get smaller chunks, so that its memory grows slowly.
    const share = Math.floor(RUN_BYTES / (this.#runs.length + 1));
    const chunkBytes = Math.min(Math.max(share, CHUNK_BYTES.min), CHUNK_BYTES.max);
    const chunks = this.#buffer.sortedChunks(chunkBytes);
    const run: Chunk[] = [];
    for (let some = takeWrite(chunks); some.length > 0; some = takeWrite(chunks)) {
      const reads = await file.append(some);
      run.push(...reads.map((read, index) => ({ firstKey: recordAt(some[index]!, 0).key, read })));
    }
    this.#runs.push({ chunks: run, chunkBytes });
    this.#buffer.clear();
  }

  /**
   * Yields all records by key, and those with equal keys in the order of `add`. It can be called again.
   * @throws ShiplogError `store-failed`, or a system error.
   */
  async *sorted(): AsyncGenerator<readonly SortedRecord[], void> {
    const last = Array.from(this.#buffer.sortedChunks(CHUNK_BYTES.max), (bytes) => ({
      firstKey: recordAt(bytes, 0).key,
      read: () => Promise.resolve(bytes),
    }));
    const queue: RunReader[] = [];
    const runs = [...this.#runs, { chunks: last, chunkBytes: 0 }];
    for (const [number, run] of runs.entries()) enqueue(queue, new RunReader(run, number));
    let group: SortedRecord[] = [];
    let groupBytes = 0;
    for (let reader = queue.pop(); reader !== undefined; reader = queue.pop()) {
      if (!reader.isLoaded) await reader.load();
      const record = reader.take();
      enqueue(queue, reader);
      group.push(record);
      groupBytes += record.end - record.keyStart;
      if (groupBytes < GROUP_BYTES && queue.length > 0) continue;
      yield group;
      group = [];
      groupBytes = 0;
    }
  }

  /** Drops all records, and frees the file. */
  async clear(): Promise<void> {
    const file = this.#file;
    this.#file = undefined;
    this.#runs = [];
    this.#buffer = new RunBuffer();
    await file?.close();
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.clear();
  }
}

function takeWrite(chunks: Iterator<Buffer, void>): Buffer[] {
  const taken: Buffer[] = [];
  for (let bytes = 0; bytes < WRITE_BYTES;) {
    const { done, value } = chunks.next();
    if (done === true) break;
    taken.push(value);
    bytes += value.length;
  }
  return taken;
}

/** Queues a reader that has records left. The queue is sorted, and ends with the reader of the next record. */
function enqueue(queue: RunReader[], reader: RunReader): void {
  const { key, number } = reader;
  if (key === undefined) return;
  let low = 0;
  for (let high = queue.length; low < high;) {
    const middle = (low + high) >>> 1;
    const other = queue[middle]!;
    if (number < other.number ? key <= other.key! : key < other.key!) low = middle + 1;
    else high = middle;
  }
  for (let index = queue.length; index > low; index -= 1) queue[index] = queue[index - 1]!;
  queue[low] = reader;
}
