/** Turns the input of `shiplog import`, in any supported format, into the lines that `/import` accepts. */
import { ShiplogError } from '../../base/errors.ts';
import { MIB } from '../../base/limits.ts';
import { endingAfter } from '../../client/admin/export-download.ts';
import type { ExportFooter } from '../../protocol/export-document.ts';
import { emptyInput } from '../../services/import/import-lines.ts';
import { type ImportChoices, ImportNotices } from './import-choices.ts';
import { type ImportFormat, recognizeFormat } from './import-format.ts';
import { type NamedFormat, importRecordLines } from './import-records.ts';
import { commandLine } from '../../env/observe/command-line.ts';

export interface ImportSourceOptions {
  readonly bytes: AsyncIterable<Uint8Array>;
  /** The file's name, for the commands that error messages suggest. `-` means standard input. */
  readonly file: string;
  /** The value of `--format`, or undefined to detect the format from the content. */
  readonly format: NamedFormat | undefined;
  readonly choices?: ImportChoices;
  /** The value of `--skip`: the node ignores this many records at the start of the file. */
  readonly skip?: number;
}

/**
 * The word that messages use for one imported item: `line` for a file of JSON lines, and `record` for a file
 * that is converted from another format.
 */
export type ImportUnit = 'line' | 'record';

const BLANK_BYTES_MAX = 16 * MIB;

export class ImportSource {
  readonly notices = new ImportNotices();
  readonly #options: ImportSourceOptions;
  #unit: ImportUnit = 'line';
  #ending: Buffer = Buffer.alloc(0);

  constructor(options: ImportSourceOptions) {
    this.#options = options;
  }

  /** The unit is reliable only after `lines()` has yielded something. */
  get unit(): ImportUnit {
    return this.#unit;
  }

  /** The number of keys that the footer counts, or undefined unless `lines()` has yielded a whole export. */
  get exportedKeyCount(): number | undefined {
    const lastLine = this.#ending.toString().trim().split('\n').at(-1)!;
    try {
      const { type, count, pages = 0 } = JSON.parse(lastLine) as Partial<ExportFooter>;
      return type === 'footer' && count !== undefined ? count - pages : undefined;
    } catch {
      // The input is empty, or its last line is longer than any footer.
      return undefined;
    }
  }

  /**
   * Yields the input as JSON lines.
   * @throws ShiplogError if the format is unsupported, or the file is empty or damaged.
   */
  async *lines(): AsyncGenerator<Uint8Array, void> {
    const source = this.#options.bytes[Symbol.asyncIterator]();
    try {
      const head: Buffer[] = [];
      await readPastBlanks(source, head);
      const format = await this.#recognize(source, head);
      const whole = joined(head, source);
      if (format.kind === 'foreign') throw new ShiplogError('bad-request', this.#withFile(format.hint));
      if (format.kind === 'lines') {
        for await (const chunk of whole) {
          this.#ending = endingAfter(this.#ending, chunk);
          yield chunk;
        }
        return;
      }
      this.#unit = 'record';
      const { choices = {}, skip = 0 } = this.#options;
      yield* importRecordLines(decoded(whole), format, { choices, skip, notices: this.notices });
    } finally {
      await source.return?.();
    }
  }

  /**
   * Detects the input's format. It reads no more input than it needs, because a pipe may be slow. The chunks
   * that it reads are appended to `head`.
   */
  async #recognize(
    source: AsyncIterator<Uint8Array>,
    head: Buffer[],
  ): Promise<ImportFormat | { readonly kind: NamedFormat }> {
    const { format } = this.#options;
    if (format !== undefined) return { kind: format };
    for (let isWhole = false; ; isWhole = !(await readChunk(source, head))) {
      const recognized = recognizeFormat(Buffer.concat(head), isWhole);
      if (recognized !== undefined) return recognized;
    }
  }

  #withFile(hint: string): string {
    const { file } = this.#options;
    return file === '-' ? hint : hint.replaceAll('FILE', () => commandLine([file], {}));
  }
}

/** @throws ShiplogError if the input has only white space, as the output of a program that has failed does. */
async function readPastBlanks(source: AsyncIterator<Uint8Array>, head: Buffer[]): Promise<void> {
  let blankBytes = 0;
  do {
    if (blankBytes > BLANK_BYTES_MAX) {
      throw new ShiplogError(
        'bad-request',
        `the input begins with more than ${BLANK_BYTES_MAX} bytes of white space`,
      );
    }
    if (!(await readChunk(source, head))) throw emptyInput();
    blankBytes += head.at(-1)!.length;
  } while (head.at(-1)!.toString().trim() === '');
}

/** Appends the next chunk to `head`. Returns false at the end of the input. */
async function readChunk(source: AsyncIterator<Uint8Array>, head: Buffer[]): Promise<boolean> {
  const { done, value } = await source.next();
  if (done !== true) head.push(Buffer.from(value.buffer, value.byteOffset, value.length));
  return done !== true;
}

async function* joined(
  head: readonly Uint8Array[],
  rest: AsyncIterator<Uint8Array>,
): AsyncGenerator<Uint8Array, void> {
  yield* head;
  for (let next = await rest.next(); next.done !== true; next = await rest.next()) yield next.value;
}

/**
 * Decodes UTF-8 strictly, because replacing invalid bytes would silently change a value.
 * @throws ShiplogError `bad-utf8`.
 */
async function* decoded(bytes: AsyncIterable<Uint8Array>): AsyncGenerator<string, void> {
  const decoder = new TextDecoder('utf-8', { fatal: true });
  try {
    for await (const chunk of bytes) yield decoder.decode(chunk, { stream: true });
    yield decoder.decode();
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== 'ERR_ENCODING_INVALID_ENCODED_DATA') throw error;
    throw new ShiplogError(
      'bad-utf8',
      'the file is not UTF-8 text: save it as UTF-8, or convert it, ' +
        'such as with iconv -f WINDOWS-1252 -t UTF-8',
      { cause: error },
    );
  }
}
