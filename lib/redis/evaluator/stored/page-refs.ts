/** Encodes and decodes the index nodes of a large collection's page tree. FORMAT.md describes the format. */
import { crc32 } from 'node:zlib';
import {
  type CollectionType,
  type MarkedType,
  countMembers,
  isSequenceType,
  typeMarkOf,
} from '../../../protocol/collection-mark.ts';
import { pageIdOf as idOfValue } from '../../../protocol/page-walk.ts';
import { type PageIndex, formatPageIndex, pageIndexIn } from '../../../protocol/pages.ts';
import type { Bytes } from '../resp/reply.ts';
import { decodeScore, expectForm, scoreInJson, typeOf } from './stored-value.ts';

/** The statistics that an index entry stores about the members in its subtree. */
export interface Summary {
  /** The lowest `checksumOf` a member in the subtree, or 0 in a list or stream. */
  readonly firstChecksum: number;
  readonly count: number;
  /** The total size of the subtree's leaf pages. */
  readonly bytes: number;
  /** The range of scores in the subtree. Both bounds are 0 unless the collection is a sorted set. */
  readonly minScore: number;
  readonly maxScore: number;
}

export interface PageRef extends Summary {
  readonly id: string;
}

export interface Index {
  readonly height: number;
  readonly refs: readonly PageRef[];
}

/** Returns the hash that determines a member's leaf page, and its order in scans. */
export function checksumOf(name: Bytes): number {
  return crc32(name);
}

export function pageIdOf(value: Bytes): string {
  return idOfValue(Buffer.from(value, 'latin1'));
}

/** Returns true if a stored value is the root of a collection that is split into pages. */
export function isRoot(stored: Bytes): boolean {
  const type = typeOf(stored);
  return type !== 'string' && stored.startsWith('\n{', typeMarkOf(type).length);
}

/** Returns a collection's size and, if it is paged, its number of members. */
export function measure(stored: Bytes): { readonly bytes: number; readonly count?: number } {
  if (!isRoot(stored)) return { bytes: stored.length };
  const pages = summarize(decodeIndex(stored).refs);
  // A list or stream also has elements in its root.
  return isSequenceType(typeOf(stored))
    ? { bytes: pages.bytes + stored.length, count: countMembers(stored) }
    : pages;
}

export function summarize(parts: readonly Summary[]): Summary {
  const total = {
    firstChecksum: parts[0]?.firstChecksum ?? 0,
    count: 0,
    bytes: 0,
    minScore: Infinity,
    maxScore: -Infinity,
  };
  for (const { count, bytes, minScore, maxScore } of parts) {
    total.count += count;
    total.bytes += bytes;
    total.minScore = Math.min(total.minScore, minScore);
    total.maxScore = Math.max(total.maxScore, maxScore);
  }
  return total;
}

export function encodeRoot(type: CollectionType, index: Index): Bytes {
  return `${typeMarkOf(type)}\n${encodeIndex(type, index)}\n}`;
}

export function encodeIndex(type: MarkedType, { height, refs }: Index): Bytes {
  const entries = refs.map(
    ({ id, firstChecksum, count, bytes, minScore, maxScore }): PageIndex['entries'][number] =>
      type === 'zset'
        ? [id, firstChecksum, count, bytes, scoreInJson(minScore), scoreInJson(maxScore)]
        : [id, firstChecksum, count, bytes],
  );
  return formatPageIndex({ height, entries });
}

/** Decodes the index of a root or an index page. @throws SyntaxError if it is malformed. */
export function decodeIndex(stored: Bytes): Index {
  const index = pageIndexIn(stored);
  expectForm(index !== undefined && index.entries.length > 0);
  const refs = index.entries.map(([id, firstChecksum, count, bytes, minScore = 0, maxScore = 0]): PageRef => {
    expectForm(typeof firstChecksum === 'number' && typeof count === 'number' && typeof bytes === 'number');
    return {
      id,
      firstChecksum,
      count,
      bytes,
      minScore: decodeScore(minScore),
      maxScore: decodeScore(maxScore),
    };
  });
  return { height: index.height, refs };
}
