import { expect } from 'chai';
import { pageIndexIn } from '../../../../lib/protocol/pages.ts';
import type { Argv } from '../../../../lib/redis/evaluator/resp/argv.ts';
import type { Reply } from '../../../../lib/redis/evaluator/resp/reply.ts';
import { evaluate } from '../../../../lib/redis/evaluator/run/evaluate.ts';
import type { ScoreCache } from '../../../../lib/redis/evaluator/stored/score-cache.ts';
import type { WrittenItem } from '../../../../lib/redis/evaluator/view/view.ts';

export const NO_ROOM_PREFIX = '/'.repeat(1_000);

/** Runs commands on one key, which it keeps in memory. As for a gateway, no page is at hand at first. */
export class PagedStore {
  key = 'k';
  value: string | undefined;
  deadlineMs: number | undefined;
  readonly pages = new Map<string, string>();
  /** What the last transaction has cost. `pageReadCount` counts each decoding of a page in its last evaluation. */
  cost = { readBytes: 0, writtenBytes: 0, evaluationCount: 0, pageReadCount: 0 };
  scoreCache: ScoreCache | undefined;
  readonly #leafBytes: number;
  readonly #prefix: string;

  /** @param isPaged false takes a prefix that leaves no room for the keys of pages. */
  constructor(leafBytes: number, isPaged = true) {
    this.#leafBytes = leafBytes;
    this.#prefix = isPaged ? 'redis/0/' : NO_ROOM_PREFIX;
  }

  get height(): number {
    return pageIndexIn(this.value ?? '')?.height ?? 0;
  }

  get storedBytes(): number {
    return sizeOf(this.value, this.pages);
  }

  run(...commands: readonly Argv[]): Reply[] {
    const item =
      this.value === undefined
        ? undefined
        : { value: this.value, position: '1', deadlineMs: this.deadlineMs };
    const paging = { leafBytes: this.#leafBytes, prefix: this.#prefix };
    const pages = new Map<string, string>();
    for (let evaluationCount = 1; ; evaluationCount += 1) {
      let pageReadCount = 0;
      const awaitPages = (_key: string, ids: readonly string[]): void => void (pageReadCount += ids.length);
      const { scoreCache } = this;
      const rows = { items: new Map([[this.key, item]]), nowMs: 0, pages, awaitPages, paging, scoreCache };
      const { results, writes, removals, missingPages } = evaluate([{ commands }], rows);
      for (const id of missingPages.get(this.key) ?? []) {
        expect(this.pages.has(id), `the page ${id} is stored`).to.equal(true);
        pages.set(id, this.pages.get(id)!);
      }
      if (missingPages.size > 0) continue;
      this.cost = { readBytes: sizeOf(item?.value, pages), writtenBytes: 0, evaluationCount, pageReadCount };
      // The primary sweeps the pages of a collection that was deleted.
      if (removals.has(this.key)) this.pages.clear();
      if (writes.has(this.key)) this.#write(writes.get(this.key));
      return results[0]!;
    }
  }

  /** Returns the ids of all pages that the root reaches. */
  reachedIds(value = this.value ?? ''): string[] {
    const ids = pageIndexIn(value)?.entries.map(([id]) => id) ?? [];
    return ids.flatMap((id) => [id, ...this.reachedIds(this.pages.get(id) ?? '')]);
  }

  #write(written: WrittenItem | undefined): void {
    this.value = written?.value;
    written?.replacedIds?.forEach((id) => this.pages.delete(id));
    written?.pages?.forEach((value, id) => this.pages.set(id, value));
    this.cost.writtenBytes = sizeOf(written?.value, written?.pages);
  }
}

function sizeOf(value = '', pages: ReadonlyMap<string, string> = new Map()): number {
  return [...pages.values()].reduce((bytes, page) => bytes + page.length, value.length);
}
