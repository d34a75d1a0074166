/** Compares the pages that a node stores with those that its roots reach. */
import { markedTypeOf } from '../../../../../lib/protocol/collection-mark.ts';
import { hasIndex, pagesOf } from '../../../../../lib/protocol/page-walk.ts';
import { isPageKey, splitPageKey } from '../../../../../lib/protocol/pages.ts';
import type { Finding } from '../../checks/history-check.ts';

export interface PageCensus {
  readonly collectionCount: number;
  /** So many of the collections have pages. */
  readonly pagedCount: number;
  readonly pageCount: number;
  /** The keys of the roots that reach a missing page. */
  readonly damagedRoots: readonly string[];
  /** The pages of a damaged root do not count as orphans. */
  readonly orphans: readonly string[];
}

export function censusOf(rows: readonly { readonly key: string; readonly value?: string }[]): PageCensus {
  const pages = new Map(rows.filter(({ key }) => isPageKey(key)).map(({ key, value }) => [key, value!]));
  const collections = rows.filter(({ key, value }) => !isPageKey(key) && markedTypeOf(value!) !== undefined);
  const unreached = new Set(pages.keys());
  const damagedRoots: string[] = [];
  let pagedCount = 0;
  for (const { key, value } of collections) {
    if (!hasIndex(value)) continue;
    pagedCount += 1;
    const { keys, isComplete } = pagesOf(key, value, (page) => pages.get(page));
    if (!isComplete || !keys.isSubsetOf(pages)) damagedRoots.push(key);
    for (const page of keys) unreached.delete(page);
  }
  const orphans = [...unreached].filter((key) => !damagedRoots.includes(splitPageKey(key).rootKey));
  return { collectionCount: collections.length, pagedCount, pageCount: pages.size, damagedRoots, orphans };
}

export function damageIn({ damagedRoots }: PageCensus, place: string): Finding[] {
  return damagedRoots.map((key) => ({
    kind: 'lost',
    key,
    detail: `reaches a page that is missing in ${place}`,
  }));
}
