/**
 * Reads a range of a collection's members, loading only the stored pages that hold them. This module is pure.
 */
import { unexpectedText } from '../../base/errors.ts';
import { MIB } from '../../base/limits.ts';
import { ConsumerGroup } from '../evaluator/commands/consumer-group.ts';
import { membersAtEnd } from '../evaluator/commands/ranges.ts';
import { indexOfId, parseId } from '../evaluator/commands/stream-ids.ts';
import { type Bytes, bytesOfText } from '../evaluator/resp/reply.ts';
import { metadataFields } from '../evaluator/stored/group-format.ts';
import { MemberMap, type MemberTree, memberTreeOf } from '../evaluator/stored/member-map.ts';
import { checksumOf } from '../evaluator/stored/page-refs.ts';
import { type PageSource, indexFor } from '../evaluator/stored/page-tree.ts';
import { decodeElement, decodeEntry } from '../evaluator/stored/sequence-format.ts';
import { Sequence } from '../evaluator/stored/sequence.ts';
import { encodeBytes, scoreInJson, textOf } from '../evaluator/stored/stored-value.ts';
import type {
  CollectionRequest,
  GroupSummary,
  Member,
  MemberPage,
  MemberText,
} from '../protocol/collection-document.ts';
import { type MarkedType, isSequenceType } from '../../protocol/collection-mark.ts';

export interface StoredCollection {
  readonly key: Bytes;
  readonly type: MarkedType;
  readonly value: Bytes;
  /** Loads stored pages by id. It throws if a page is missing. */
  readonly source: PageSource;
}

interface Found {
  /** Continues the listing at this member. Members with equal cursors must share a response. */
  readonly cursor: number | string;
  readonly parts: readonly (Bytes | number)[];
  readonly index?: number;
}

class TooLargeToSort extends Error {}

/** A scan blocks the main thread, so it returns a cursor after this many bytes, even without a match. */
const SCANNED_BYTES_MAX = MIB;
/** Added to each member's length, because even an empty member takes time to scan. */
const MEMBER_OVERHEAD_BYTES = 64;
/** Score order may cost a page per member. A request that needs more pages gets the stored order. */
const SORTED_PAGES_MAX = 320;
const SORTED_MEMBERS_MAX = 100_000;
/** A search in score order sorts the whole set on every request. Larger sets use the stored order. */
const SEARCHED_SORTED_MEMBERS_MAX = 20_000;
const SLICE_LINES_MAX = 1_024;
const SHOWN_GROUPS_MAX = 100;
const SHOWN_CONSUMERS_MAX = 10;
const GROUP_LINES_MAX = 10_000;
const GROUP_LINES_CURSOR = 'groups-';

/** @throws ReplyError if the collection is damaged; ShiplogError `bad-request` for a wrong cursor. */
export function readMemberPage(collection: StoredCollection, request: CollectionRequest): MemberPage {
  const { key, type, value, source } = collection;
  if (isSequenceType(type)) return pageOfSequence(new Sequence(key, type, value, source), request);
  if (type === 'zset' && request.order !== 'stored') {
    try {
      return pageByScore(collection, request);
    } catch (error) {
      if (!(error instanceof TooLargeToSort)) throw error;
      return readMemberPage(collection, { ...request, order: 'stored', cursor: undefined });
    }
  }
  const tree = memberTreeOf(key, type, value, source);
  const found = membersAsStored(tree, numberIn(request.cursor));
  return { type, count: tree.root.count, order: 'stored', ...take(found, request) };
}

function pageOfSequence(sequence: Sequence, request: CollectionRequest): MemberPage {
  const { type, size, lastId, metadata } = sequence;
  const { order, cursor } = request;
  const about = { type, count: size, order, ...(lastId !== undefined && { lastId }) };
  if (type === 'stream' && cursor?.startsWith(GROUP_LINES_CURSOR)) {
    return { ...about, ...sequence.decoding(() => pageOfGroupLines(sequence, request)) };
  }
  const page = { ...about, ...sequence.decoding(() => take(membersOfSequence(sequence, request), request)) };
  if (metadata === undefined) return page;
  const groups =
    cursor === undefined && ConsumerGroup.all(sequence).slice(0, SHOWN_GROUPS_MAX).map(summaryOf);
  return { ...page, groupsCursor: `${GROUP_LINES_CURSOR}0`, ...(groups && { groups }) };
}

/** Pages through the stored lines of a stream's consumer groups. The cursor counts the lines to skip. */
function pageOfGroupLines(
  stream: Sequence,
  { cursor, limit }: CollectionRequest,
): Pick<MemberPage, 'members' | 'groupFields' | 'next'> {
  const { groupLineCount, lastId, metadata } = stream;
  if (metadata === undefined) return { members: [] };
  const start = numberIn(cursor!.slice(GROUP_LINES_CURSOR.length));
  const end = Math.min(groupLineCount, start + Math.min(limit, GROUP_LINES_MAX));
  const lines = start < end ? stream.slice(start - groupLineCount, end - groupLineCount) : [];
  return {
    members: lines.map((line) => JSON.parse(textOf(line)) as Member),
    groupFields: JSON.parse(textOf(JSON.stringify(metadataFields(lastId!, metadata)))) as Record<
      string,
      unknown
    >,
    ...(end < groupLineCount && { next: `${GROUP_LINES_CURSOR}${end}` }),
  };
}

function summaryOf(group: ConsumerGroup): GroupSummary {
  const { name, consumerCount, pendingCount } = group.header;
  const consumers = group.consumers(SHOWN_CONSUMERS_MAX).map((consumer) => memberTextOf(consumer.name));
  return { name: memberTextOf(name), consumerCount, consumers, pendingCount, lag: group.lag };
}

/** A stream's cursor is an entry id. A list's is the number of elements to skip in the requested order. */
function* membersOfSequence(
  sequence: Sequence,
  { order, cursor }: CollectionRequest,
): Generator<Found, void> {
  const { type, size } = sequence;
  const isFalling = order === 'falling';
  let passed = type === 'list' ? numberIn(cursor) : entriesBefore(sequence, cursor, isFalling);
  // Start small, because a few large elements may fill the response.
  for (let count = 1; passed < size; count = Math.min(2 * count, SLICE_LINES_MAX)) {
    const lines = isFalling
      ? sequence.slice(Math.max(0, size - passed - count), size - passed).reverse()
      : sequence.slice(passed, passed + count);
    // The collection is damaged: its index counts more elements than its pages contain.
    if (lines.length === 0) throw new SyntaxError('a page lacks lines');
    for (const line of lines) {
      if (type === 'list') {
        yield { cursor: passed, parts: [decodeElement(line)], index: isFalling ? size - 1 - passed : passed };
      } else {
        const { id, fields } = decodeEntry(line);
        yield { cursor: id, parts: [id, ...fields] };
      }
      passed += 1;
    }
  }
}

function entriesBefore(stream: Sequence, cursor: string | undefined, isFalling: boolean): number {
  if (cursor === undefined) return 0;
  const isId =
    /^\d{1,20}-\d{1,20}$/.test(cursor) && cursor.split('-').every((part) => BigInt(part) < 2n ** 64n);
  if (!isId) throw wrongCursor(cursor);
  const id = parseId(cursor);
  return isFalling ? stream.size - indexOfId(stream, id + 1n, 'newest') : indexOfId(stream, id, 'oldest');
}

/** Returns a page of a sorted set in score order. The cursor is a rank. @throws TooLargeToSort. */
function pageByScore({ key, value, source }: StoredCollection, request: CollectionRequest): MemberPage {
  const { order, limit, cursor, match } = request;
  let pageCount = 0;
  let lineCount = 0;
  const bounded: PageSource = (ids) => {
    pageCount += ids.length;
    if (pageCount > SORTED_PAGES_MAX) throw new TooLargeToSort();
    const pages = source(ids)!;
    for (const page of pages) lineCount += page.split('\n').length;
    if (lineCount > SORTED_MEMBERS_MAX) throw new TooLargeToSort();
    return pages;
  };
  const members = new MemberMap<'zset'>(memberTreeOf(key, 'zset', value, bounded));
  if (match !== undefined && members.size > SEARCHED_SORTED_MEMBERS_MAX) throw new TooLargeToSort();
  const start = numberIn(cursor);
  const end = match === undefined ? start + limit + 1 : members.size;
  const found = membersAtEnd(members, end, order === 'falling').map((parts, rank) => ({
    cursor: rank,
    parts,
  }));
  return { type: 'zset', count: members.size, order, ...take(found.slice(start), request) };
}

/**
 * Yields members in stored order. A paged collection's cursor is a member's checksum, which unlike an offset
 * stays valid while other members come and go.
 */
function* membersAsStored(tree: MemberTree, from: number, branch = tree.root): Generator<Found, void> {
  tree.open([branch]);
  const { children, members } = branch;
  if (children === undefined) {
    const found = Array.from(members!, ([name, content], index) => ({
      cursor: branch === tree.root ? index : checksumOf(name),
      parts: content === true ? [name] : [name, content],
    }));
    yield* found.filter(({ cursor }) => cursor >= from).sort((one, other) => one.cursor - other.cursor);
    return;
  }
  const start = from === 0 ? 0 : indexFor(children, from);
  for (const child of children.slice(start)) yield* membersAsStored(tree, from, child);
}

function take(
  found: Iterable<Found>,
  { limit, match = '' }: CollectionRequest,
): Pick<MemberPage, 'members' | 'indexes' | 'next'> {
  const wanted = bytesOfText(match).toLowerCase();
  const taken: Found[] = [];
  let scannedBytes = 0;
  let last: Found | undefined;
  let next: string | undefined;
  for (const each of found) {
    if ((taken.length >= limit || scannedBytes >= SCANNED_BYTES_MAX) && each.cursor !== last!.cursor) {
      next = String(each.cursor);
      break;
    }
    last = each;
    const texts = each.parts.map(String);
    scannedBytes += texts.reduce((bytes, text) => bytes + text.length, MEMBER_OVERHEAD_BYTES);
    if (wanted === '' || texts.some((text) => text.toLowerCase().includes(wanted))) taken.push(each);
  }
  const indexes = taken.flatMap(({ index }) => index ?? []);
  return {
    members: taken.map(memberOf),
    ...(indexes.length > 0 && { indexes }),
    ...(next !== undefined && { next }),
  };
}

function memberOf({ parts }: Found): Member {
  const texts = parts.map((part) => (typeof part === 'number' ? scoreInJson(part) : memberTextOf(part)));
  return texts.length === 1 ? (texts[0] as MemberText) : texts;
}

function memberTextOf(bytes: Bytes): MemberText {
  return JSON.parse(textOf(encodeBytes(bytes))) as MemberText;
}

function numberIn(cursor = '0'): number {
  if (!/^\d{1,10}$/.test(cursor)) throw wrongCursor(cursor);
  return Number(cursor);
}

function wrongCursor(cursor: string): Error {
  return unexpectedText('cursor', cursor, 'the "next" of a page of this collection');
}
