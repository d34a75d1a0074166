/** Works out the stored form of a changed hash, set or sorted set. */
import { KIB, LIMITS } from '../../base/limits.ts';
import type { Bytes } from '../resp/reply.ts';
import type { MemberTree } from './member-map.ts';
import { checksumOf, encodeHead } from './page-refs.ts';
import { type Members, encodeCollection, encodeMember, joinMembers } from './stored-value.ts';
import { type Line, TreeWriter, type WrittenCollection, entriesMaxFor, withoutPages } from './tree-writer.ts';

/**
 * @param leafBytes the size that a leaf may reach, unless it has only one member.
 * @param mayBeginPaging false if a collection without pages has to stay one value.
 */
export function writeMembers(
  tree: MemberTree,
  leafBytes: number,
  mayBeginPaging: boolean,
): WrittenCollection {
  const { type, root } = tree;
  if (root.members !== undefined) {
    const value = encodeCollection({ type, members: root.members });
    if (!mayBeginPaging || staysOneValue(value, root.members, leafBytes)) return withoutPages(value);
  }
  const entriesMax = entriesMaxFor(leafBytes);
  const writer = new TreeWriter(tree, {
    leafBytes,
    entriesMax,
    headEntriesMax: entriesMax,
    linesOf,
    encodeLeaf: (texts) => joinMembers(type, texts),
  });
  const index = writer.writeIndex();
  // A single leaf is a value of format 1, and needs no head.
  return writer.finish(
    index.refs.length === 1 ? writer.dissolveLeaf(index.refs[0]!) : encodeHead(type, index),
  );
}

/** A session, or a cache entry with a few long fields, is read whole. Pages would only add round trips. */
function staysOneValue(value: Bytes, members: Members, leafBytes: number): boolean {
  const hasFewMembers = members.size <= leafBytes / KIB;
  return value.length <= (hasFewMembers ? LIMITS.valueBytesMax - 64 * KIB : 2 * leafBytes);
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
