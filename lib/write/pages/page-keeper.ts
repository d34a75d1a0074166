/**
 * Keeps large collections whole. The write queue shows it each request that writes a head or a page, whoever sent
 * it. README.md in this folder has the rules.
 */
import { ShiplogError } from '../../base/errors.ts';
import type { DataOperation, PutOperation } from '../../protocol/operation.ts';
import { hasIndex, isIntact } from '../../protocol/page-walk.ts';
import { PAGE_ID_LENGTH, isPageKey, splitPageKey } from '../../protocol/pages.ts';
import type { PagedChange } from './paged-change.ts';

/** While a head's key is in `heads`, none of its pages is deleted. */
export interface PageHold extends Disposable {
  readonly heads: Set<string>;
}

/** Gateways of release 0.31 store a short-lived marker under this id, which names no page. */
const MARKER_ID = '0'.repeat(PAGE_ID_LENGTH);

export class PageKeeper {
  readonly #holds = new Set<PageHold>();

  /** A writer that sends pages ahead of their head holds them until the head follows. */
  hold(): PageHold {
    const hold = { heads: new Set<string>(), [Symbol.dispose]: () => void this.#holds.delete(hold) };
    this.#holds.add(hold);
    return hold;
  }

  /**
   * Returns the keys whose writes have to be left out of the request.
   * @param maySkip true if the request expects that some of its writes are skipped.
   * @throws ShiplogError `damages-collection` for a harmful write that can't be skipped.
   */
  review(change: PagedChange, maySkip: boolean): ReadonlySet<string> {
    const skipped = new Set<string>();
    for (const operation of change.lastWrites) {
      const { key } = operation;
      const harm = harmOf(operation, change);
      if (harm !== undefined && !maySkip) {
        throw new ShiplogError('damages-collection', harm, { extra: { key } });
      }
      if (harm !== undefined || this.#isHeld(operation, change)) skipped.add(key);
    }
    return skipped;
  }

  /** The sweeper deletes such a page later, if it is still an orphan then. */
  #isHeld({ kind, key }: DataOperation, change: PagedChange): boolean {
    if (this.#holds.size === 0 || kind !== 'delete' || !isPageKey(key)) return false;
    const { headKey } = splitPageKey(key);
    return this.#holds.values().some(({ heads }) => heads.has(headKey)) && !expires(key, change);
  }
}

/** Says how a write would damage a collection, if it would. */
function harmOf(operation: DataOperation, change: PagedChange): string | undefined {
  const { key } = operation;
  if (!isPageKey(key)) {
    if (operation.kind === 'delete' || !hasIndex(operation.value) || hasItsPages(key, change)) {
      return undefined;
    }
    return `${JSON.stringify(key)} is a large collection, and lacks pages: its value can't be copied or moved alone`;
  }
  const isHarmless = operation.kind === 'put' ? isProperPage(operation) : !isNeeded(key, change);
  if (isHarmless) return undefined;
  const head = JSON.stringify(splitPageKey(key).headKey);
  return `this key is a page of the large collection ${head}: change that with a Redis client, or delete it as a whole`;
}

/** The pages that the previous head has named need no check, because this keeper has let none of them go. */
function hasItsPages(headKey: string, change: PagedChange): boolean {
  const { keys, isComplete } = change.treeOf(headKey).added;
  return isComplete && keys.values().every((key) => change.existsAfter(key));
}

function isProperPage({ key, value, expiresAtMs }: PutOperation): boolean {
  return key.endsWith(MARKER_ID) || (expiresAtMs === undefined && isIntact(key, value));
}

function isNeeded(pageKey: string, change: PagedChange): boolean {
  const { headKey } = splitPageKey(pageKey);
  if (change.treeOf(headKey).removed.keys.has(pageKey) || expires(pageKey, change)) return false;
  return change.mayName(pageKey);
}

/** Reads hide such a row after its deadline, so holding back its delete would save nothing. */
function expires(pageKey: string, change: PagedChange): boolean {
  return (change.rowBefore(pageKey)?.expiresAtMs ?? null) !== null;
}
