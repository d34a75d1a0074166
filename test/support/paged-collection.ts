/** Builds the rows of a large set by hand: a root, one index page, and one leaf for each member. */
import { createHash } from 'node:crypto';
import { stub } from 'sinon';
import { typeMarkOf } from '../../lib/protocol/collection-mark.ts';
import { PAGE_ID_LENGTH, formatPageIndex, pageKeyOf } from '../../lib/protocol/pages.ts';
import { PageKeeper } from '../../lib/write/pages/page-keeper.ts';

interface Put {
  readonly kind: 'put';
  readonly key: string;
  readonly value: string;
}

export interface PagedCollection {
  readonly root: Put;
  /** The index page, and then the leaves. */
  readonly pages: readonly Put[];
}

export function collectionOf(key: string, members: readonly string[]): PagedCollection {
  const leaves = members.map((member) => `${typeMarkOf('set')}[\n${JSON.stringify(member)}\n]}`);
  const index = formatPageIndex({
    height: 1,
    entries: leaves.map((leaf) => [idOf(leaf), 0, 1, leaf.length]),
  });
  const rootIndex = formatPageIndex({
    height: 2,
    entries: [[idOf(index), 0, members.length, leaves.join('').length]],
  });
  return {
    root: { kind: 'put', key, value: `${typeMarkOf('set')}\n${rootIndex}\n}` },
    pages: [index, ...leaves].map((value) => ({ kind: 'put', key: pageKeyOf(key, idOf(value)), value })),
  };
}

/** Returns the writes with which a gateway turns one state of a collection into another. */
export function changeOf(
  before: PagedCollection,
  after: PagedCollection,
): readonly (Put | { readonly kind: 'delete'; readonly key: string })[] {
  const onlyIn = (one: PagedCollection, other: PagedCollection): readonly Put[] =>
    one.pages.filter(({ key }) => other.pages.every((page) => page.key !== key));
  const deletes = onlyIn(before, after).map(({ key }) => ({ kind: 'delete', key }) as const);
  return [...onlyIn(after, before), after.root, ...deletes];
}

/** Lets the nodes of this process take any write of roots and pages during `work`, as release 0.31 does. */
export async function withoutPageKeeper(work: () => Promise<unknown>): Promise<void> {
  const review = stub(PageKeeper.prototype, 'review').returns(new Set());
  try {
    await work();
  } finally {
    review.restore();
  }
}

function idOf(value: string): string {
  return createHash('sha256').update(value).digest('hex').slice(0, PAGE_ID_LENGTH);
}
