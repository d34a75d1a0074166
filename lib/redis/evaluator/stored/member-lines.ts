/**
 * A large hash, set or sorted set is stored as a tree of pages, with the members in the leaves. This module
 * encodes each member as one line of JSON.
 *
 * A job queue changes the same few pages again and again, one member at a time. So each worker thread caches
 * the encoded members of the pages that it writes. The next write to such a page need not parse it, and
 * encodes only the changed members.
 */
import type { Bytes } from '../resp/reply.ts';
import { type Summary, checksumOf } from './page-refs.ts';
import { type Contents, type Members, encodeMember } from './stored-value.ts';

export interface MemberLine extends Summary {
  readonly text: Bytes;
  readonly name: Bytes;
  readonly content: Contents[keyof Contents];
}

/**
 * A Map of the members in one page of a hash, set or sorted set. It also keeps each member's JSON in `lines`.
 * When the page is written again, only new and changed members need to be encoded.
 */
export class ReopenedMembers extends Map<Bytes, MemberLine['content']> {
  readonly lines: readonly MemberLine[];

  constructor(lines: readonly MemberLine[]) {
    super();
    this.lines = lines;
    for (const { name, content } of lines) this.set(name, content);
  }
}

/**
 * Encodes each member as a line of JSON, and sorts the lines by the members' checksums, as a leaf page stores
 * them.
 */
export function linesOf(members: Members): MemberLine[] {
  const earlier = members instanceof ReopenedMembers ? members.lines : [];
  const lines: MemberLine[] = [];
  // Avoid encoding unchanged members again: find each member in `earlier`, and reuse its JSON. Both list the
  // members in the same order, with new members at the end of `members`. So one scan of `earlier` is enough.
  let index = 0;
  members.forEach((content, name) => {
    while (index < earlier.length && earlier[index]!.name !== name) index += 1;
    const line = earlier[index++];
    lines.push(line?.content === content ? line : lineOf(name, content));
  });
  return lines.sort((one, other) => one.firstChecksum - other.firstChecksum);
}

function lineOf(name: Bytes, content: MemberLine['content']): MemberLine {
  const text = encodeMember(name, content);
  const score = typeof content === 'number' ? content : 0;
  // A comma and a line break follow each member.
  const bytes = text.length + 2;
  return {
    text,
    name,
    content,
    firstChecksum: checksumOf(name),
    count: 1,
    bytes,
    minScore: score,
    maxScore: score,
  };
}
