/**
 * Finds the prefix that all keys of a resumed import share, for its undo. The node knows only the keys of the
 * last attempt.
 */
import { commonPrefix } from '../../base/common-prefix.ts';
import { LIMITS } from '../../base/limits.ts';
import { LineSplitter } from '../../base/line-splitter.ts';
import { peekFields } from '../../services/import/import-lines.ts';

export class ImportedKeys {
  /** The prefix is undefined until the first key has passed. */
  #prefix: string | undefined;
  /** A line that begins with these bytes has a key with the prefix, and need not be parsed. */
  #lineStart: Buffer | undefined;

  /** @param earlierPrefix covers the keys of earlier attempts that may not pass again. */
  constructor(earlierPrefix?: string) {
    this.#prefix = earlierPrefix;
  }

  get prefix(): string | undefined {
    return this.#prefix;
  }

  /** Yields the chunks of JSON lines unchanged, and notes their keys. */
  async *noting(chunks: AsyncIterable<Uint8Array>): AsyncGenerator<Uint8Array, void> {
    const splitter = new LineSplitter({ lineBytesMax: LIMITS.importLineBytesMax });
    for await (const chunk of chunks) {
      this.#noteAll(splitter.lines(chunk));
      yield chunk;
    }
    const rest = splitter.end();
    if (rest !== undefined) this.#noteAll([rest]);
  }

  #noteAll(lines: Iterable<Buffer>): void {
    if (this.#prefix === '') return;
    try {
      for (const line of lines) this.#note(line);
    } catch {
      // The node judges the lines, and names an invalid one. The empty prefix is right in any case.
      this.#prefix = '';
    }
  }

  #note(line: Buffer): void {
    if (this.#lineStart?.every((byte, index) => byte === line[index]) === true) return;
    const { del, key = del } = peekFields(line) ?? {};
    if (typeof key !== 'string') return;
    if (this.#prefix !== undefined && key.startsWith(this.#prefix)) return;
    this.#prefix = commonPrefix(this.#prefix ?? key, key);
    this.#lineStart = Buffer.from(JSON.stringify({ key: this.#prefix }).slice(0, -'"}'.length));
  }
}
