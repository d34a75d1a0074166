/**
 * Encodes the members of a leaf for the tree writer.
 *
 * A job queue changes one member of the same few leaves again and again. So a thread caches the lines of the leaves
 * that it has written. The next change then parses nothing, and encodes only the members that differ.
 */
import type { Bytes } from '../resp/reply.ts';
import { type Summary, checksumOf } from './page-refs.ts';
import { type Contents, type Members, encodeMember } from './stored-value.ts';

export interface MemberLine extends Summary {
  readonly text: Bytes;
  readonly name: Bytes;
  readonly content: Contents[keyof Contents];
}

/** The members of a leaf that was opened from its cached lines. */
export class ReopenedMembers extends Map<Bytes, MemberLine['content']> {
  readonly lines: readonly MemberLine[];

  constructor(lines: readonly MemberLine[]) {
    super();
    this.lines = lines;
    for (const { name, content } of lines) this.set(name, content);
  }
}

/** Returns the lines in their stored order, which is that of their checksums. */
export function linesOf(members: Members): MemberLine[] {
  const earlier = members instanceof ReopenedMembers ? members.lines : [];
  const lines: MemberLine[] = [];
  // A map keeps its order, and has new members at its end. So one pass finds all earlier lines.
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
