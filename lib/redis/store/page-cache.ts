import type { Bytes } from '../../evaluator/resp/reply.ts';

/** An entry costs about this much memory on top of its page. */
const ENTRY_BYTES = 128;
/** A reader that has just got the previous head still needs the pages that a write has replaced. */
const REPLACED_PAGES_MAX = 256;

/** Keeps the pages that were used last. A page's id is the hash of its content, so no entry is ever out of date. */
export class PageCache {
  readonly #pages = new Map<string, Bytes>();
  readonly #replacedIds: string[] = [];
  readonly #bytesMax: () => number;
  #bytes = 0;

  constructor(bytesMax: () => number) {
    this.#bytesMax = bytesMax;
  }

  get(id: string): Bytes | undefined {
    const value = this.#pages.get(id);
    if (this.#pages.delete(id)) this.#pages.set(id, value!);
    return value;
  }

  add(id: string, value: Bytes): void {
    this.#delete(id);
    this.#pages.set(id, value);
    this.#bytes += value.length + ENTRY_BYTES;
    const bytesMax = this.#bytesMax();
    if (this.#bytes <= bytesMax) return;
    for (const oldestId of this.#pages.keys()) {
      if (this.#bytes <= bytesMax) break;
      this.#delete(oldestId);
    }
  }

  /** Drops these pages soon, so that the writes of one collection do not push out the pages of others. */
  noteReplaced(ids: readonly string[]): void {
    this.#replacedIds.push(...ids);
    for (const id of this.#replacedIds.splice(0, this.#replacedIds.length - REPLACED_PAGES_MAX)) {
      this.#delete(id);
    }
  }

  #delete(id: string): void {
    const value = this.#pages.get(id);
    if (this.#pages.delete(id)) this.#bytes -= value!.length + ENTRY_BYTES;
  }
}
