/**
 * A map-like interface to the members of a hash, set or sorted set. Each method loads only the pages that it
 * needs.
 */
import type { CollectionType } from '../../../protocol/collection-mark.ts';
import type { Bytes } from '../resp/reply.ts';
import { ReopenedMembers } from './member-lines.ts';
import { NameArray } from './name-array.ts';
import { type Index, checksumOf, decodeIndex, isRoot } from './page-refs.ts';
import { type Branch as AnyBranch, type PageSource, PageTree, decodingOf, indexFor } from './page-tree.ts';
import type { ScoreCache } from './score-cache.ts';
import { ScoreOrder } from './score-order.ts';
import { SortedLeaves } from './sorted-leaves.ts';
import { type Contents, type Members, decodeMembers } from './stored-value.ts';

export type MemberTree = PageTree<Members, CollectionType>;
type Branch = AnyBranch<Members>;
type Member<Type extends CollectionType> = [name: Bytes, content: Contents[Type]];

/** Decodes the pages of a collection. Both methods throw a SyntaxError for a corrupt value. */
export interface Decoder {
  decodeMembers(type: CollectionType, stored: Bytes): Members;
  decodeIndex(stored: Bytes): Index;
}

export interface Caches {
  /** A caching decoder for collections. Its results are shared, so pass it only for read-only commands. */
  readonly decoder?: Decoder | undefined;
  readonly scoreCache?: ScoreCache | undefined;
}

/** The estimated memory overhead per member, in addition to its bytes. */
const MEMBER_BYTES = 100;
const PLAIN_DECODER: Decoder = { decodeMembers, decodeIndex };

/**
 * Creates a collection's page tree from its stored value, or from new members.
 * @throws ReplyError if the value is corrupt.
 */
export function memberTreeOf(
  key: Bytes,
  type: CollectionType,
  content: Bytes | Members,
  source: PageSource,
  { decoder = PLAIN_DECODER, scoreCache }: Caches = {},
): MemberTree {
  const cache = type === 'zset' ? scoreCache : undefined;
  const parts = {
    key,
    type,
    source,
    decodeLeaf: (stored: Bytes, id: string): Members => {
      const lines = cache?.linesOf(id);
      return lines === undefined ? decoder.decodeMembers(type, stored) : new ReopenedMembers(lines);
    },
    decodeIndex: (stored: Bytes) => decoder.decodeIndex(stored),
    cache,
  };
  return decodingOf(key, type, () => {
    if (typeof content === 'string' && isRoot(content)) {
      return new PageTree(parts, parts.decodeIndex(content));
    }
    const members = typeof content === 'string' ? decoder.decodeMembers(type, content) : content;
    return new PageTree(parts, { members, count: members.size });
  });
}

export class MemberMap<Type extends CollectionType = CollectionType> {
  readonly tree: MemberTree;
  /** The estimated growth in memory since the collection was read. It may be negative. */
  addedBytes = 0;
  readonly #storedKey: string;
  #order: ScoreOrder | undefined;
  /** The names of each leaf from which a random member has been drawn. */
  #drawnLeaves: Map<Branch, NameArray> | undefined;

  constructor(tree: MemberTree, storedKey = '') {
    this.#storedKey = storedKey;
    this.tree = tree;
  }

  get type(): CollectionType {
    return this.tree.type;
  }

  get size(): number {
    return this.tree.root.count;
  }

  /** The members in rank order. Use this only for a sorted set. */
  get order(): ScoreOrder {
    return (this.#order ??= new ScoreOrder(this.tree, new SortedLeaves(this.tree, this.#storedKey)));
  }

  /** Prefetches the leaf pages of these members together, to avoid one round trip per page. */
  openLeavesOf(names: readonly Bytes[]): void {
    if (names.length <= 1 || this.tree.root.height === 0) return;
    const checksums = names.map(checksumOf);
    let branches = checksums.map(() => this.tree.root);
    do {
      branches = branches.map(({ children }, index) => children![indexFor(children!, checksums[index]!)]!);
    } while (this.tree.open([...new Set(branches)]) && branches[0]!.height > 0);
  }

  get(name: Bytes): Contents[Type] | undefined {
    return this.#pathTo(name)?.at(-1)!.members!.get(name) as Contents[Type] | undefined;
  }

  has(name: Bytes): boolean {
    return this.get(name) !== undefined;
  }

  set(name: Bytes, content: Contents[Type]): this {
    this.#change(name, content);
    return this;
  }

  /** Removes a member, and returns whether it existed. */
  delete(name: Bytes): boolean {
    if (!this.has(name)) return false;
    this.#change(name, undefined);
    return true;
  }

  entries(): Member<Type>[] {
    return this.#entriesOf((level) => level);
  }

  keys(): Bytes[] {
    return this.entries().map(([name]) => name);
  }

  /**
   * Returns more than `count` members from a scan's cursor `checksum` on, unless fewer remain. Whole leaves
   * are read, so the caller must drop the members before the cursor.
   */
  entriesFrom(checksum: number, count: number): Member<Type>[] {
    return this.#entriesOf((level) => {
      const start = indexFor(level, checksum);
      let end = start + 1;
      // The first subtree does not count, because all its members may lie before the cursor.
      for (let taken = 0; taken <= count && end < level.length; end += 1) taken += level[end]!.count;
      return level.slice(start, end);
    });
  }

  /**
   * Returns the member names at these indexes, for random sampling. The order is arbitrary, and any write may
   * change it.
   */
  keysAt(indexes: readonly number[]): Bytes[] {
    const drawnLeaves = (this.#drawnLeaves ??= new Map<Branch, NameArray>());
    return indexes.flatMap((index) => {
      let branch = this.tree.root;
      let rest = index;
      while (branch.height > 0) {
        const children = branch.children!.values();
        for (branch = children.next().value!; rest >= branch.count; branch = children.next().value!) {
          rest -= branch.count;
        }
        if (!this.tree.open([branch])) return [];
      }
      if (!drawnLeaves.has(branch)) drawnLeaves.set(branch, new NameArray(branch.members!.keys()));
      return drawnLeaves.get(branch)!.at(rest);
    });
  }

  #entriesOf(select: Parameters<MemberTree['leaves']>[0]): Member<Type>[] {
    const entries: Member<Type>[] = [];
    for (const members of this.tree.read(this.tree.leaves(select))) {
      for (const entry of members as Members<Type>) entries.push(entry);
    }
    return entries;
  }

  /** Sets a member's value or score. If `content` is undefined, it removes the member, which must exist. */
  #change(name: Bytes, content: Contents[Type] | undefined): void {
    const path = this.#pathTo(name);
    if (path === undefined) return;
    const leaf = path.at(-1)!;
    const members = leaf.members!;
    const sizeBefore = members.size;
    const before = members.get(name);
    if (content === undefined) members.delete(name);
    else members.set(name, content);
    this.addedBytes += memoryOf(name, content) - memoryOf(name, before);
    this.#order?.noteChange(leaf, name, before as number | undefined, content as number | undefined);
    if (content === undefined) this.#drawnLeaves?.get(leaf)?.delete(name);
    else if (before === undefined) this.#drawnLeaves?.get(leaf)?.add(name);
    for (const branch of path) {
      branch.count += members.size - sizeBefore;
      branch.isChanged = true;
    }
  }

  #pathTo(name: Bytes): readonly Branch[] | undefined {
    const path = this.tree.pathTo(this.tree.root.height === 0 ? 0 : checksumOf(name));
    if (path === undefined) this.#order?.noteMissingPage();
    return path;
  }
}

function memoryOf(name: Bytes, content: Contents[CollectionType] | undefined): number {
  if (content === undefined) return 0;
  return name.length + (typeof content === 'string' ? content.length : 0) + MEMBER_BYTES;
}
