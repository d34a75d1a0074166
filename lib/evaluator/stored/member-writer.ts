/** Works out the stored form of a changed hash, set or sorted set. */
import { KIB, LIMITS } from '../../base/limits.ts';
import type { MemberTree } from './member-map.ts';
import { checksumOf, encodeHead } from './page-refs.ts';
import { type ChangedQueue, pageSizeOf } from './page-size.ts';
import { type Members, encodeCollection, encodeMember, joinMembers } from './stored-value.ts';
import { type Line, TreeWriter, type WrittenCollection, entriesMaxFor, withoutPages } from './tree-writer.ts';

const QUEUE_LEAF_BYTES_MIN = 2 * KIB;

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
  if (root.members !== undefined) {
    const value = encodeCollection({ type, members: root.members });
    // A session, or a cache entry with a few long fields, is read whole. Pages would only add round trips.
    const hasFewMembers = root.members.size <= leafBytesMax / KIB;
    const bytesMax = hasFewMembers ? LIMITS.valueBytesMax - 64 * KIB : 2 * leafBytes;
    if (!mayBeginPaging || value.length <= bytesMax) return withoutPages(value);
  }
  const entriesMax = entriesMaxFor(leafBytes);
  const writer = new TreeWriter(tree, {
    leafBytes,
    entriesMax,
    headEntriesMax: entriesMax,
    fillMin,
    linesOf,
    encodeLeaf: (texts) => joinMembers(type, texts),
  });
  const index = writer.writeIndex();
  // A single leaf is a value of format 1, and needs no head.
  return writer.finish(
    index.refs.length === 1 ? writer.dissolveLeaf(index.refs[0]!) : encodeHead(type, index),
  );
}

function linesOf(members: Members): Line[] {
  const lines: Line[] = [];
  for (const [name, content] of members) {
    const text = encodeMember(name, content);
    const score = typeof content === 'number' ? content : 0;
    // A comma and a line break follow each member.
    lines.push({
      text,
      firstChecksum: checksumOf(name),
      count: 1,
      bytes: text.length + 2,
      minScore: score,
      maxScore: score,
    });
  }
  return lines.sort((one, other) => one.firstChecksum - other.firstChecksum);
}
