/** Encodes a changed hash, set or sorted set for storage, as a single value or as a tree of pages. */
import { KIB, LIMITS } from '../../../base/limits.ts';
import { type MemberLine, linesOf } from './member-lines.ts';
import type { MemberTree } from './member-map.ts';
import { encodeRoot } from './page-refs.ts';
import { type ChangedQueue, isJobSet, pageSizeOf, pagedBytesOf } from './page-size.ts';
import { type Members, encodeCollection, joinMembers } from './stored-value.ts';
import { TreeWriter, type WrittenCollection, entriesMaxFor, withoutPages } from './tree-writer.ts';

const QUEUE_LEAF_BYTES_MIN = 2 * KIB;
/**
 * A sorted set is split into pages when it exceeds a size limit. It is merged back into one value only at
 * this fraction of that limit. So a set near the limit is not split and merged over and over.
 */
const MERGE_SHARE = 7 / 8;

/**
 * Encodes a changed hash, set or sorted set. Returns the value to store under its key and, if the collection
 * is split into pages, the new pages.
 * @param leafBytesMax the size limit for a page of members. A page with only one member may exceed it.
 * @param mayBeginPaging if false, a collection that has no pages yet is not split, however large it is.
 */
export function writeMembers(
  tree: MemberTree,
  leafBytesMax: number,
  mayBeginPaging: boolean,
  queue?: ChangedQueue,
): WrittenCollection {
  const { type, root } = tree;
  const { bytes: leafBytes, fillMin } = pageSizeOf(root, queue, [QUEUE_LEAF_BYTES_MIN, leafBytesMax]);
  const isPagedEarly = queue !== undefined && isJobSet(queue);
  const unpagedBytesMax = 2 * (isPagedEarly ? leafBytes : leafBytesMax);
  if (root.members !== undefined) {
    const value = encodeCollection({ type, members: root.members });
    // A collection with few members, such as a web session, is usually read in full. Splitting it into pages
    // would only add round trips.
    const hasFewMembers = root.members.size <= leafBytesMax / KIB;
    const bytesMax = hasFewMembers ? LIMITS.valueBytesMax - 64 * KIB : unpagedBytesMax;
    if (!mayBeginPaging || value.length <= bytesMax) return withoutPages(value);
  }
  // A collection that has become small no longer needs pages, and can be rewritten as a single value. Don't
  // do that during a removal such as ZREM: the rewrite needs disk space, and removals must succeed even on a
  // full disk.
  const mayMerge = root.height > 0 && queue !== undefined && !isPagedEarly && queue.addedBytes >= 0;
  const merges = mayMerge && pagedBytesOf(root) + queue.addedBytes <= MERGE_SHARE * unpagedBytesMax;
  if (merges) return mergePages(tree);
  const entriesMax = entriesMaxFor(leafBytes);
  const writer = new TreeWriter(tree, {
    leafBytes,
    entriesMax,
    rootEntriesMax: entriesMax,
    fillMin,
    linesOf,
    encodeLeaf: (texts) => joinMembers(type, texts),
    onLeaf: (ref, lines) => tree.cache?.addLines(ref, lines as readonly MemberLine[]),
  });
  const index = writer.writeIndex();
  // If only one leaf page remains, store its content directly under the collection's key, without an index.
  return writer.finish(
    index.refs.length === 1 ? writer.dissolveLeaf(index.refs[0]!) : encodeRoot(type, index),
  );
}

/**
 * Converts a sorted set from a tree of pages back into a single value, because it is too small to need pages.
 * Either the set has shrunk, or it was written by release 0.34, which split smaller sets into pages.
 */
function mergePages(tree: MemberTree): WrittenCollection {
  const replacedIds: string[] = [];
  const leaves = tree.leaves((level) => {
    replacedIds.push(...level.map(({ ref }) => ref!.id));
    return level;
  });
  const members: Members = new Map(tree.read(leaves).flatMap((leaf) => leaf.entries()));
  return { ...withoutPages(encodeCollection({ type: tree.type, members })), replacedIds };
}
