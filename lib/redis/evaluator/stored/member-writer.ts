/** Encodes a changed hash, set or sorted set for storage, as a single value or as a tree of pages. */
import { KIB, LIMITS } from '../../../base/limits.ts';
import { type MemberLine, linesOf } from './member-lines.ts';
import type { MemberTree } from './member-map.ts';
import { encodeRoot } from './page-refs.ts';
import { type ChangedQueue, isJobSet, pageSizeOf, pagedBytesOf } from './page-size.ts';
import { type Members, encodeCollection, joinMembers } from './stored-value.ts';
import { TreeWriter, type WrittenCollection, entriesMaxFor, withoutPages } from './tree-writer.ts';

const QUEUE_LEAF_BYTES_MIN = 2 * KIB;
/** A sorted set's pages are merged only at this share of the paging threshold, so that it does not flap. */
const MERGE_SHARE = 7 / 8;

/**
 * @param leafBytesMax the size limit for a leaf with more than one member.
 * @param mayBeginPaging if false, a collection without pages stays one value, however large it is.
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
    // A collection with few members, such as a session, is usually read whole. Pages would add round trips.
    const hasFewMembers = root.members.size <= leafBytesMax / KIB;
    const bytesMax = hasFewMembers ? LIMITS.valueBytesMax - 64 * KIB : unpagedBytesMax;
    if (!mayBeginPaging || value.length <= bytesMax) return withoutPages(value);
  }
  // A removal never merges: the rewrite needs space, and removals must succeed on a full disk.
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
  // A single leaf needs no index, and becomes the key's value.
  return writer.finish(
    index.refs.length === 1 ? writer.dissolveLeaf(index.refs[0]!) : encodeRoot(type, index),
  );
}

/** Turns a sorted set that is too small for its pages back into one value. */
function mergePages(tree: MemberTree): WrittenCollection {
  const replacedIds: string[] = [];
  const leaves = tree.leaves((level) => {
    replacedIds.push(...level.map(({ ref }) => ref!.id));
    return level;
  });
  const members: Members = new Map(tree.read(leaves).flatMap((leaf) => leaf.entries()));
  return { ...withoutPages(encodeCollection({ type: tree.type, members })), replacedIds };
}
