/** The members of a collection, as commands see them. Each method opens only the pages that it needs. */
import type { CollectionType } from '../../protocol/collection-mark.ts';
import type { Bytes } from '../resp/reply.ts';
import { type Index, checksumOf, decodeIndex, isHead } from './page-refs.ts';
import { type Branch as AnyBranch, type PageSource, PageTree, decodingOf, indexFor } from './page-tree.ts';
import { type Contents, type Members, decodeMembers } from './stored-value.ts';

export type MemberTree = PageTree<Members, CollectionType>;
type Branch = AnyBranch<Members>;
type Member<Type extends CollectionType> = [name: Bytes, content: Contents[Type]];

/** Both methods throw a SyntaxError for a damaged value. */
export interface Decoder {
  decodeMembers(type: CollectionType, stored: Bytes): Members;
  decodeIndex(stored: Bytes): Index;
}

/** A member takes about this much memory on top of its bytes. */
const MEMBER_BYTES = 100;
const PLAIN_DECODER: Decoder = { decodeMembers, decodeIndex };

/** Opens a stored value, or makes a tree of new members. @throws ReplyError if the value is damaged. */
export function memberTreeOf(
  key: Bytes,
  type: CollectionType,
  content: Bytes | Members,
  source: PageSource,
  decoder = PLAIN_DECODER,
): MemberTree {
  const parts = {
    key,
    type,
    source,
    decodeLeaf: (stored: Bytes) => decoder.decodeMembers(type, stored),
    decodeIndex: (stored: Bytes) => decoder.decodeIndex(stored),
  };
  return decodingOf(key, type, () => {
    if (typeof content === 'string' && isHead(content)) {
      return new PageTree(parts, parts.decodeIndex(content));
    }
    const members = typeof content === 'string' ? parts.decodeLeaf(content) : content;
    return new PageTree(parts, { members, count: members.size });
  });
}

export class MemberMap<Type extends CollectionType = CollectionType> {
  readonly tree: MemberTree;
  /** About how much more memory the members take than when they were read. */
  addedBytes = 0;

  constructor(tree: MemberTree) {
    this.tree = tree;
  }

  get type(): CollectionType {
    return this.tree.type;
  }

  get size(): number {
    return this.tree.root.count;
  }

  get(name: Bytes): Contents[Type] | undefined {
    return this.#pathTo(name)?.at(-1)!.members!.get(name) as Contents[Type] | undefined;
  }

  has(name: Bytes): boolean {
    return this.get(name) !== undefined;
  }

  set(name: Bytes, content: Contents[Type]): this {
    this.#change(name, (members) => members.set(name, content));
    return this;
  }

  /** Returns whether the member was there. */
  delete(name: Bytes): boolean {
    if (!this.has(name)) return false;
    this.#change(name, (members) => members.delete(name));
    return true;
  }

  entries(): Member<Type>[] {
    return this.#entriesOf((level) => level);
  }

  keys(): Bytes[] {
    return this.entries().map(([name]) => name);
  }

  /** Returns at least the members of a sorted set whose scores are within these bounds. */
  entriesAround(minScore: number, maxScore: number): Member<Type>[] {
    return this.#entriesOf((level) =>
      level.filter(
        ({ ref, isChanged }) => isChanged || (ref!.minScore <= maxScore && ref!.maxScore >= minScore),
      ),
    );
  }

  /**
   * Works like `entriesAround`, but may leave out all but the `count` lowest members between the bounds, or the highest.
   * Each unchanged branch has a member with its lowest score. So once `count` branches begin within the bounds, no
   * branch that begins after them is needed.
   */
  entriesAtEnd(end: 'lowest' | 'highest', count: number, minScore: number, maxScore: number): Member<Type>[] {
    // The highest scores are the lowest of their negatives.
    const spanOf = (span: { minScore: number; maxScore: number }): [number, number] =>
      end === 'lowest' ? [span.minScore, span.maxScore] : [-span.maxScore, -span.minScore];
    const [from, through] = spanOf({ minScore, maxScore });
    return this.#entriesOf((level) => {
      const spans = level.map(({ ref, isChanged }) => (isChanged ? undefined : spanOf(ref!)));
      // A branch that begins exactly at a bound does not count, because the bound may be open.
      const starts = spans.flatMap((span) => (span && span[0] > from && span[0] < through ? span[0] : []));
      const last = Float64Array.from(starts).sort()[count - 1] ?? through;
      return level.filter((_, index) => {
        const span = spans[index];
        return span === undefined || (span[0] <= last && span[1] >= from);
      });
    });
  }

  /** Returns more than `count` of the members from this checksum on, or else all of them. Others may come too. */
  entriesFrom(checksum: number, count: number): Member<Type>[] {
    return this.#entriesOf((level) => {
      const start = indexFor(level, checksum);
      let end = start + 1;
      // All members of the first branch may be before the checksum.
      for (let taken = 0; taken <= count && end < level.length; end += 1) taken += level[end]!.count;
      return level.slice(start, end);
    });
  }

  /** Returns the names at these places of `keys`. */
  keysAt(places: readonly number[]): Bytes[] {
    const namesByLeaf = new Map<Branch, Bytes[]>();
    return places.flatMap((place) => {
      let branch = this.tree.root;
      let rest = place;
      while (branch.height > 0) {
        const children = branch.children!.values();
        for (branch = children.next().value!; rest >= branch.count; branch = children.next().value!) {
          rest -= branch.count;
        }
        if (!this.tree.open([branch])) return [];
      }
      if (!namesByLeaf.has(branch)) namesByLeaf.set(branch, [...branch.members!.keys()]);
      return namesByLeaf.get(branch)![rest]!;
    });
  }

  #entriesOf(select: Parameters<MemberTree['leaves']>[0]): Member<Type>[] {
    const entries: Member<Type>[] = [];
    for (const members of this.tree.read(this.tree.leaves(select))) {
      for (const entry of members as Members<Type>) entries.push(entry);
    }
    return entries;
  }

  #change(name: Bytes, change: (members: Members) => unknown): void {
    const path = this.#pathTo(name);
    if (path === undefined) return;
    const members = path.at(-1)!.members!;
    const sizeBefore = members.size;
    this.addedBytes -= memoryOf(name, members);
    change(members);
    this.addedBytes += memoryOf(name, members);
    for (const branch of path) {
      branch.count += members.size - sizeBefore;
      branch.isChanged = true;
    }
  }

  #pathTo(name: Bytes): readonly Branch[] | undefined {
    return this.tree.pathTo(this.tree.root.height === 0 ? 0 : checksumOf(name));
  }
}

function memoryOf(name: Bytes, members: Members): number {
  const content = members.get(name);
  if (content === undefined) return 0;
  return name.length + (typeof content === 'string' ? content.length : 0) + MEMBER_BYTES;
}
