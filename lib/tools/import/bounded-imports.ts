/** Measures what an import writes under each bound of `--evict`, to say when not all of it will stay. */
import { LIMITS } from '../../base/limits.ts';
import { LineSplitter } from '../../base/line-splitter.ts';
import { readableBytes } from '../../base/readable-units.ts';
import type { BoundStatus } from '../../protocol/eviction-bound.ts';
import { peekFields } from '../../services/import/import-lines.ts';

interface Share {
  /** The bound and its use before the import. */
  readonly bound: BoundStatus;
  importedBytes: number;
  hasEvictableKeys: boolean;
}

export class BoundedImports {
  #shares: readonly Share[] = [];

  /** An overwritten key counts twice, so the warnings say "may". */
  get warnings(): readonly string[] {
    return this.#shares
      .filter(({ bound, importedBytes, hasEvictableKeys }) => {
        return hasEvictableKeys && bound.usedBytes + importedBytes > bound.boundBytes;
      })
      .map(
        ({ bound: { prefix, boundBytes, usedBytes }, importedBytes }) =>
          `the bound of ${prefix} is ${readableBytes(boundBytes)}, and the import wrote ` +
          `${readableBytes(importedBytes)} there on top of ${readableBytes(usedBytes)}: the primary evicts ` +
          'the excess, so imported keys may be lost. To keep all, raise --evict and import again',
      );
  }

  /** Yields the chunks of JSON lines unchanged. It parses them only if the cluster has bounds. */
  async *measuring(
    chunks: AsyncIterable<Uint8Array>,
    readBounds: () => Promise<readonly BoundStatus[]>,
  ): AsyncGenerator<Uint8Array, void> {
    this.#shares = (await readBounds()).map((bound) => ({
      bound,
      importedBytes: 0,
      hasEvictableKeys: false,
    }));
    const splitter = new LineSplitter({ lineBytesMax: LIMITS.importLineBytesMax });
    for await (const chunk of chunks) {
      if (this.#shares.length > 0) this.#measureAll(splitter.lines(chunk));
      yield chunk;
    }
    const rest = splitter.end();
    if (rest !== undefined) this.#measureAll([rest]);
  }

  #measureAll(lines: Iterable<Buffer>): void {
    try {
      for (const line of lines) this.#measure(line);
    } catch {
      // The node judges the lines, and ends the import at an invalid one.
    }
  }

  #measure(line: Buffer): void {
    const {
      key,
      value = '',
      base64 = '',
      ttl,
      expires,
    } = (peekFields(line) ?? {}) as Partial<Record<string, string>>;
    const share = this.#shares.find(({ bound }) => key?.startsWith(bound.prefix));
    if (share === undefined) return;
    share.importedBytes += Buffer.byteLength(key + value) + Buffer.byteLength(base64, 'base64');
    share.hasEvictableKeys ||= share.bound.evictsAll || (expires ?? ttl ?? 'never') !== 'never';
  }
}
