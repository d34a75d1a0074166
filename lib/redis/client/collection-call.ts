/** Reads the members of a Redis collection through the inner route of redis/protocol/collection-document.ts. */
import { CodedError } from '../../base/coded-error.ts';
import {
  COLLECTION_ROUTE,
  type CollectionPage,
  type CollectionRequest,
  type Member,
  PAGE_MEMBERS_MAX,
} from '../protocol/collection-document.ts';
import { typeMarkOf } from '../../protocol/collection-mark.ts';
import type { ReadOptions } from '../../client/call-types.ts';
import { unexpected } from '../../client/errors.ts';
import { type Call, document, queryOf } from '../../client/calls/calls.ts';

export interface WholeCollection extends Pick<
  CollectionPage,
  'type' | 'members' | 'lastId' | 'groups' | 'groupFields'
> {
  /** The stored lines of a stream's consumer groups. */
  readonly groupLines?: readonly Member[];
  /** True if a client has written the key between two pages. */
  readonly hasChanged: boolean;
}

/** A larger collection is too large for one text in memory. Only a list or a stream usually gets there. */
export const WHOLE_COLLECTION_BYTES_MAX = 128 * 1024 * 1024;

/** The result is undefined if the key is missing, or holds a string. */
export function collectionCall(
  key: string,
  request: CollectionRequest & ReadOptions,
): Call<CollectionPage | undefined> {
  const target = `${COLLECTION_ROUTE}${encodeURIComponent(key)}${queryOf({ ...request })}`;
  const plain = document<CollectionPage | null>(target);
  const read: Call<CollectionPage>['read'] = (body, headers) => {
    const page = plain.read(body, headers);
    return Array.isArray(page?.members) ? page : unexpected('other JSON', 'the members of a collection');
  };
  return { ...plain, read, mayBeAbsent: true };
}

/**
 * Reads all members. Those of a sorted set come by their scores.
 * @throws ShiplogError `not-found` if the collection is gone before its last page; the errors of `readPage`.
 */
export async function readWholeCollection(
  readPage: (request: CollectionRequest) => Promise<CollectionPage | undefined>,
): Promise<WholeCollection> {
  const pages: CollectionPage[] = [];
  const readFrom = async (start: string | undefined): Promise<Member[]> => {
    const earlierCount = pages.length;
    let cursor = start;
    do {
      const page = await readPage({ order: 'stored', limit: PAGE_MEMBERS_MAX, cursor });
      if (page === undefined || page.type !== (pages[0] ?? page).type) {
        throw new CodedError('not-found', 'the collection was deleted while it was read');
      }
      pages.push(page);
      cursor = page.next;
    } while (cursor !== undefined);
    return pages.slice(earlierCount).flatMap((page) => page.members);
  };
  const members = await readFrom(undefined);
  const { groupsCursor } = pages.at(-1)!;
  const groupLines = groupsCursor === undefined ? [] : await readFrom(groupsCursor);
  const { type, position, lastId, groupFields } = pages.at(-1)!;
  const { groups } = pages[0]!;
  if (type === 'zset') members.sort((one, other) => scoreOf(one) - scoreOf(other) || 0);
  return {
    type,
    members,
    hasChanged: position !== pages[0]!.position,
    ...(lastId !== undefined && { lastId }),
    ...(groups && { groups }),
    ...(groupFields && { groupFields, groupLines }),
  };
}

/** Returns the value that a node would hold if the collection had no pages. */
export function asOneValue({ type, members, lastId, groupLines = [], groupFields }: WholeCollection): string {
  const lines = [...groupLines, ...members].map((member) => `\n${JSON.stringify(member)}`);
  const closing = JSON.stringify(groupFields ?? { lastId }).slice(1);
  return `${typeMarkOf(type)}[${lines.join(',')}\n]${closing === '}' ? '' : ','}${closing}`;
}

function scoreOf(member: Member): number {
  const [, score] = member as readonly [unknown, number | 'inf' | '-inf'];
  return typeof score === 'number' ? score : Number(score.replace('inf', 'Infinity'));
}
