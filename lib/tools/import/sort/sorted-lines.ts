/**
 * Puts the lines of `shiplog import --sort` in key order. It reads and checks the whole input before it yields a
 * line, so invalid input imports nothing.
 *
 * The result is that of the unsorted import, because lines that depend on each other keep their order: those of one
 * key, and those of a large collection's root and pages.
 *
 * `--skip` counts lines of the input, as it does without `--sort`. The node gets neither skipped lines nor an
 * export's header and footer, and so counts other lines than the user does. `inputEndOf` translates its answer.
 */
import { ShiplogError, isShiplogError, messageOf } from '../../../base/errors.ts';
import { KIB, LIMITS } from '../../../base/limits.ts';
import { LineSplitter } from '../../../base/line-splitter.ts';
import type { ImportEnd } from '../../../client/admin/import-upload.ts';
import { ImportLines } from '../../../services/import/import-lines.ts';
import { isPageKey, splitPageKey } from '../../../protocol/pages.ts';
import { ScratchSort, type SortOptions } from './scratch-sort.ts';

export interface SortedLinesOptions extends SortOptions {
  readonly skip: number;
  /** Is called when the whole input has been read. */
  readonly onSorted: () => void;
  readonly onProgress: (yieldedBytes: number, totalBytes: number) => void;
}

const CHUNK_BYTES = 256 * KIB;
const NEWLINE = 0x0a;
/** In the sort, each line follows its number in the input. */
const NUMBER_BYTES = 6;

export class SortedLines implements AsyncDisposable {
  readonly #options: SortedLinesOptions;
  readonly #sort: ScratchSort;
  readonly #number = Buffer.alloc(NUMBER_BYTES);
  readonly #input: ImportLines;
  #count = 0;
  #sizeBytes = 0;
  #isDisposed = false;
  #inputError: Error | undefined;
  #invalidLine: number | undefined;

  constructor(options: SortedLinesOptions) {
    this.#options = options;
    this.#sort = new ScratchSort(options);
    this.#input = new ImportLines(options.skip);
  }

  /** The number of lines that go to the node. */
  get count(): number {
    return this.#count;
  }

  /** Says what is wrong with the input, if `chunks` has yielded nothing for that reason. */
  get inputError(): Error | undefined {
    return this.#inputError;
  }

  /** @throws ScratchError, or the system's error for an input that can't be read. */
  async *chunks(input: AsyncIterable<Uint8Array>): AsyncGenerator<Uint8Array, void> {
    try {
      await this.#read(input);
    } catch (error) {
      if (!isShiplogError(error)) throw error;
      this.#inputError = error;
      return;
    }
    if (this.#isDisposed) return;
    this.#options.onSorted();
    let yieldedBytes = 0;
    for await (const chunk of this.#sortedChunks()) {
      yield chunk;
      yieldedBytes += chunk.length;
      this.#options.onProgress(yieldedBytes, this.#sizeBytes);
    }
  }

  /**
   * Restates the end of the upload in lines of the input. A part of the sorted lines is no prefix of the input. So
   * `lines` then stays at `skip`, from which a second import can safely start.
   */
  async inputEndOf({ account, error }: ImportEnd): Promise<ImportEnd> {
    const { skip } = this.#options;
    if (this.#inputError !== undefined) {
      const line = this.#invalidLine;
      return {
        account: { lines: skip, position: null, isExact: true, ...(line !== undefined && { line }) },
        error: this.#inputError,
      };
    }
    const isWhole = error === undefined || (account.lines > 0 && account.lines === this.#count);
    const isUntouched = account.lines === 0 && account.isExact && account.uncertainThroughLine === undefined;
    const line = account.line === undefined ? undefined : await this.#inputLineOf(account.line);
    return {
      account: {
        lines: isWhole ? this.#input.line : skip,
        position: account.position,
        isExact: isWhole || isUntouched,
        ...(line !== undefined && { line }),
      },
      error: line !== undefined && isShiplogError(error) ? atLine(error, line) : error,
    };
  }

  [Symbol.asyncDispose](): Promise<void> {
    this.#isDisposed = true;
    return this.#sort.clear();
  }

  async #read(input: AsyncIterable<Uint8Array>): Promise<void> {
    const splitter = new LineSplitter({ lineBytesMax: LIMITS.importLineBytesMax });
    for await (const chunk of input) {
      if (this.#isDisposed) return;
      this.#takeAll(splitter.lines(chunk));
      if (this.#sort.isFull) await this.#sort.spill();
    }
    const rest = splitter.end();
    if (rest !== undefined) this.#takeAll([rest]);
    try {
      this.#input.end();
    } catch (error) {
      throw this.#invalidAt(this.#input.line, error);
    }
  }

  #takeAll(lines: Iterable<Buffer>): void {
    // The splitter refuses an overlong line before `#input` has counted it.
    let number = this.#input.line + 1;
    try {
      for (const line of lines) {
        const key = this.#input.take(line)?.key;
        if (key !== undefined) {
          this.#number.writeUIntLE(number, 0, NUMBER_BYTES);
          this.#sort.add(bytesOf(isPageKey(key) ? splitPageKey(key).rootKey : key), this.#number, line);
          this.#count += 1;
          this.#sizeBytes += line.length + 1;
        }
        number += 1;
      }
    } catch (error) {
      throw this.#invalidAt(number, error);
    }
  }

  #invalidAt(line: number, error: unknown): unknown {
    if (!isShiplogError(error)) return error;
    this.#invalidLine = line;
    return atLine(error, line);
  }

  async *#sortedChunks(): AsyncGenerator<Buffer, void> {
    let chunk = Buffer.alloc(0);
    let filledBytes = 0;
    for await (const records of this.#sort.sorted()) {
      for (const { bytes, valueStart, end } of records) {
        const lineBytes = end - valueStart - NUMBER_BYTES;
        if (filledBytes + lineBytes >= chunk.length) {
          if (filledBytes > 0) yield chunk.subarray(0, filledBytes);
          if (this.#isDisposed) return;
          chunk = Buffer.allocUnsafe(Math.max(CHUNK_BYTES, lineBytes + 1));
          filledBytes = 0;
        }
        bytes.copy(chunk, filledBytes, end - lineBytes, end);
        chunk[filledBytes + lineBytes] = NEWLINE;
        filledBytes += lineBytes + 1;
      }
    }
    if (filledBytes > 0) yield chunk.subarray(0, filledBytes);
  }

  /** Merges the runs again, because a table of all line numbers would grow with the input. */
  async #inputLineOf(sortedLine: number): Promise<number | undefined> {
    let index = sortedLine - 1;
    for await (const records of this.#sort.sorted()) {
      const record = records[index];
      if (record !== undefined) return record.bytes.readUIntLE(record.valueStart, NUMBER_BYTES);
      index -= records.length;
    }
    return undefined;
  }
}

/** An ASCII key needs no encoding for the sort. */
function bytesOf(key: string): string | Buffer {
  return Buffer.byteLength(key) === key.length ? key : Buffer.from(key);
}

function atLine(error: ShiplogError, line: number): ShiplogError {
  const message = messageOf(error).replace(/^line \d+: /, '');
  return new ShiplogError(error.code, `line ${line}: ${message}`, { cause: error });
}
