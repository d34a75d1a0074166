/** Works out the stored form of a changed hash, set or sorted set. */
import { KIB, LIMITS } from '../../base/limits.ts';
import { type MemberLine, linesOf } from './member-lines.ts';
import type { MemberTree } from './member-map.ts';
import { encodeHead } from './page-refs.ts';
import { type ChangedQueue, isJobSet, pageSizeOf, pagedBytesOf } from './page-size.ts';
import { type Members, encodeCollection, joinMembers } from './stored-value.ts';
import { TreeWriter, type WrittenCollection, entriesMaxFor, withoutPages } from './tree-writer.ts';

const QUEUE_LEAF_BYTES_MIN = 2 * KIB;
/** A set has to be this far below the size at which it gets pages to lose them, so that it does not alternate. */
const MERGE_SHARE = 7 / 8;

/**
 * @param leafBytesMax the size that a leaf may reach, unless it has only one member.
 * @param mayBeginPaging false if a collection without pages has to stay one value.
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
    // A session, or a cache entry with a few long fields, is read whole. Pages would only add round trips.
    const hasFewMembers = root.members.size <= leafBytesMax / KIB;
    const bytesMax = hasFewMembers ? LIMITS.valueBytesMax - 64 * KIB : unpagedBytesMax;
    if (!mayBeginPaging || value.length <= bytesMax) return withoutPages(value);
  }
  // A removal never merges all pages, so that it stays a small write on a full disk.
  const mayMerge = root.height > 0 && queue !== undefined && !isPagedEarly && queue.addedBytes >= 0;
  const merges = mayMerge && pagedBytesOf(root) + queue.addedBytes <= MERGE_SHARE * unpagedBytesMax;
  if (merges) return mergePages(tree);
  const entriesMax = entriesMaxFor(leafBytes);
  const writer = new TreeWriter(tree, {
    leafBytes,
    entriesMax,
    headEntriesMax: entriesMax,
    fillMin,
    linesOf,
    encodeLeaf: (texts) => joinMembers(type, texts),
    onLeaf: (ref, lines) => tree.cache?.addLines(ref, lines as readonly MemberLine[]),
  });
  const index = writer.writeIndex();
  // A single leaf is a value of format 1, and needs no head.
  return writer.finish(
    index.refs.length === 1 ? writer.dissolveLeaf(index.refs[0]!) : encodeHead(type, index),
  );
}

/** Makes one value of a sorted set that has shrunk, or that release 0.34 has split early. */
function mergePages(tree: MemberTree): WrittenCollection {
  const replacedIds: string[] = [];
  const leaves = tree.leaves((level) => {
    replacedIds.push(...level.map(({ ref }) => ref!.id));
    return level;
  });
  const members: Members = new Map(tree.read(leaves).flatMap((leaf) => leaf.entries()));
  return { ...withoutPages(encodeCollection({ type: tree.type, members })), replacedIds };
}
