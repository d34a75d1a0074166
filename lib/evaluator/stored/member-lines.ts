/**
 * Encodes the members of a leaf page, as one line of JSON each.
 *
 * A job queue repeatedly changes single members in the same few leaves. Each worker thread therefore caches
 * the lines of the leaves that it has written. The next change needs no parsing, and encodes only the changed
 * members.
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
 * The members of a leaf page together with their cached encodings, so that unchanged members need no
 * re-encoding.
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
  // Reuse the JSON in `earlier` for each member that is unchanged. `members` was filled from `earlier` and
  // keeps its order, so the search for the next member never has to go backwards.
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
