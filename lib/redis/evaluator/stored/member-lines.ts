/**
 * Encodes each member of a hash, set or sorted set as one line of JSON.
 *
 * A job queue keeps changing the same few leaves, so a worker thread caches the lines that it writes. The
 * next write to such a leaf need not parse it, and encodes only the changed members.
 */
import type { Bytes } from '../resp/reply.ts';
import { type Summary, checksumOf } from './page-refs.ts';
import { type Contents, type Members, encodeMember } from './stored-value.ts';

export interface MemberLine extends Summary {
  readonly text: Bytes;
  readonly name: Bytes;
  readonly content: Contents[keyof Contents];
}

/** A leaf's members, rebuilt from its cached lines. */
export class ReopenedMembers extends Map<Bytes, MemberLine['content']> {
  readonly lines: readonly MemberLine[];

  constructor(lines: readonly MemberLine[]) {
    super();
    this.lines = lines;
    for (const { name, content } of lines) this.set(name, content);
  }
}

/** Returns the members' lines in checksum order, as a leaf stores them. */
export function linesOf(members: Members): MemberLine[] {
  const earlier = members instanceof ReopenedMembers ? members.lines : [];
  const lines: MemberLine[] = [];
  // `members` has the order of `earlier`, with new members last, so one scan finds the reusable lines.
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
