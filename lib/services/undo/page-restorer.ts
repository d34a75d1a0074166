/**
 * Brings back the pages of roots that an undo writes or keeps. It follows the roots' indexes one level at a
 * time, so pages that came and went since the target cost nothing.
 *
 * A page's key names its content, so any copy will do: that in the table, in the snapshot, or in the log. The
 * search goes on behind the target, because a position may lie between a root and the pages of its batch.
 */
import { LIMITS } from '../../base/limits.ts';
import { type KeyBounds, boundsOfKey } from '../../protocol/key-range.ts';
import type { PutOperation } from '../../protocol/operation.ts';
import { fetchPagesOf, isIntact } from '../../protocol/page-walk.ts';
import { splitPageKey } from '../../protocol/pages.ts';
import type { Value } from '../../protocol/value.ts';
import { type Clock, nextTurn } from '../../env/time/clock.ts';
import type { Engine } from '../../storage/engine.ts';
import { type PastSnapshot, storedRowOf } from '../past/archived-past.ts';
import { visitWrites } from '../past/logged-writes.ts';
import type { Past } from '../past/past.ts';
import { unlessDamaged } from '../../storage/table/check/table-damage.ts';

export interface PageRestorerDependencies {
  readonly engine: Engine;
  readonly clock: Clock;
  readonly past: Past;
  /** The last snapshot before the target, or undefined for the empty table at LSN 0. */
  readonly base: PastSnapshot | undefined;
  readonly commit: (pages: readonly PutOperation[]) => Promise<unknown>;
}

/** The node does other work after it has looked up this many pages. */
const TURN_PAGES = 64;

export interface RestoredPages {
  /** The keys of the collections with a missing page that could not be found anywhere. */
  readonly damaged: ReadonlySet<string>;
  /** The keys of the collections with a missing page that was recovered from the snapshot or the log. */
  readonly mended: ReadonlySet<string>;
}

export class PageRestorer {
  readonly #dependencies: PageRestorerDependencies;
  readonly #mended = new Set<string>();
  /** The pages of the current level that are not found yet. */
  #missing = new Set<string>();
  #take: (key: string, value: Value) => void = () => {};
  #unwritten: PutOperation[] = [];
  #unwrittenLength = 0;

  constructor(dependencies: PageRestorerDependencies) {
    this.#dependencies = dependencies;
  }

  /**
   * Writes the pages that these roots reference and that the table lacks. The caller must have pinned the
   * collections with `holdPages`.
   */
  async restore(roots: ReadonlyMap<string, Value>): Promise<RestoredPages> {
    const trees = await fetchPagesOf(roots, async (level, take) => {
      this.#missing = new Set(level);
      this.#take = take;
      await this.#searchTable(level);
      if (this.#missing.size > 0) await this.#searchSnapshot();
      if (this.#missing.size > 0) await this.#searchLog();
    });
    await this.#flush();
    return {
      damaged: new Set(roots.keys().filter((key) => !trees.get(key)!.isComplete)),
      mended: this.#mended,
    };
  }

  async #searchTable(level: readonly string[]): Promise<void> {
    const { engine, clock } = this.#dependencies;
    for (let start = 0; start < level.length; start += TURN_PAGES) {
      const keys = level.slice(start, start + TURN_PAGES);
      await engine.prefetchFromDisk(keys);
      for (const key of keys) {
        this.#accept(
          key,
          unlessDamaged(() => engine.table.storedRow(key)?.value, undefined),
        );
      }
      await nextTurn(clock);
    }
  }

  async #searchSnapshot(): Promise<void> {
    for await (const rows of this.#dependencies.base?.rows(boundsAround(this.#missing)) ?? []) {
      for (const row of rows) {
        const key = row.key.toString();
        if (this.#missing.has(key)) {
          await this.#writeBack({ kind: 'put', key, value: storedRowOf(row).value });
        }
      }
    }
  }

  async #searchLog(): Promise<void> {
    const { past, base } = this.#dependencies;
    const span = { afterLsn: base?.lsn ?? 0, throughLsn: past.headLsn };
    const bounds = boundsAround(this.#missing);
    for await (const batch of past.batches(span)) {
      const found: PutOperation[] = [];
      visitWrites(batch, { span, bounds }, ({ key, row }) => {
        const value = this.#missing.has(key) ? row()?.value : undefined;
        if (value !== undefined) found.push({ kind: 'put', key, value });
      });
      for (const page of found) await this.#writeBack(page);
      if (this.#missing.size === 0) return;
    }
  }

  /** Returns true if this is a sound copy of a page that was still missing. */
  #accept(key: string, value: Value | undefined): boolean {
    if (!this.#missing.has(key) || !isIntact(key, value)) return false;
    this.#missing.delete(key);
    this.#take(key, value);
    return true;
  }

  async #writeBack(page: PutOperation): Promise<void> {
    if (!this.#accept(page.key, page.value)) return;
    this.#mended.add(splitPageKey(page.key).rootKey);
    const length = page.key.length + page.value.length;
    const isFull = this.#unwritten.length === LIMITS.importBatchOperations;
    if (isFull || this.#unwrittenLength + length > LIMITS.importBatchBytes) await this.#flush();
    this.#unwritten.push(page);
    this.#unwrittenLength += length;
  }

  async #flush(): Promise<void> {
    const pages = this.#unwritten;
    this.#unwritten = [];
    this.#unwrittenLength = 0;
    if (pages.length > 0) await this.#dependencies.commit(pages);
  }
}

function boundsAround(keys: ReadonlySet<string>): KeyBounds {
  const all = Array.from(keys, (key) => Buffer.from(key));
  const highest = all.reduce((one, other) => (one.compare(other) > 0 ? one : other));
  return {
    low: all.reduce((one, other) => (one.compare(other) < 0 ? one : other)),
    high: boundsOfKey(highest.toString()).high,
  };
}
