/**
 * Holds the pages of one collection that a transaction has opened. A small collection is a tree of one leaf.
 *
 * Pages come from a `PageSource`, which may not have them yet. Such a page looks empty here. The source notes the
 * miss, which makes the whole evaluation void, so no reply and no write ever rests on it.
 */
import type { MarkedType } from '../../protocol/collection-mark.ts';
import { type Bytes, ReplyError } from '../resp/reply.ts';
import { countBefore } from './chunked-list.ts';
import type { Index, PageRef } from './page-refs.ts';
import type { ScoreCache } from './score-cache.ts';
import { damageMessage, expectForm } from './stored-value.ts';

/** Returns the values of all these pages, or undefined if it lacks one of them. */
export type PageSource = (ids: readonly string[]) => readonly Bytes[] | undefined;

/** Both decoders throw a SyntaxError for a damaged value. */
export interface TreeParts<Leaf, Type extends MarkedType> {
  readonly key: Bytes;
  readonly type: Type;
  readonly source: PageSource;
  readonly decodeLeaf: (stored: Bytes, id: string) => Leaf;
  readonly decodeIndex: (stored: Bytes) => Index;
  /** Only a sorted set has a cache. The source is not asked for the index pages in it. */
  readonly cache?: ScoreCache | undefined;
}

/** A page, or the collection's own value. */
export interface Branch<Leaf = unknown> {
  /** A leaf has the height 0. */
  readonly height: number;
  /** What the parent's stored index says of this page. The root has none, and neither has a new page. */
  readonly ref: PageRef | undefined;
  /** The number of members, with the changes so far. */
  count: number;
  isChanged: boolean;
  /** An opened leaf has members, and an opened index has children. */
  members?: Leaf;
  children?: readonly Branch<Leaf>[];
}

export class PageTree<Leaf, Type extends MarkedType = MarkedType> {
  readonly type: Type;
  readonly root: Branch<Leaf>;
  readonly #parts: TreeParts<Leaf, Type>;

  /** The methods throw a ReplyError if a page is damaged. */
  constructor(
    parts: TreeParts<Leaf, Type>,
    root: Index | { readonly members: Leaf; readonly count: number },
  ) {
    this.type = parts.type;
    this.#parts = parts;
    if ('refs' in root) {
      const { height, refs } = root;
      const count = refs.reduce((sum, ref) => sum + ref.count, 0);
      this.root = { height, ref: undefined, count, isChanged: false, children: branchesOf(refs, height - 1) };
    } else {
      this.root = { height: 0, ref: undefined, count: root.count, isChanged: false, members: root.members };
    }
  }

  get cache(): ScoreCache | undefined {
    return this.#parts.cache;
  }

  /** Opens these branches, and keeps them open. Returns false if a page is missing. */
  open(branches: readonly Branch<Leaf>[]): boolean {
    for (const branch of branches) {
      const index = branch.height > 0 && isClosed(branch) ? this.cache?.indexOf(branch.ref!.id) : undefined;
      if (index?.height === branch.height) branch.children = branchesOf(index.refs, index.height - 1);
    }
    const closed = branches.filter(isClosed);
    const values = this.#valuesOf(closed);
    values?.forEach((value, index) => this.#fill(closed[index]!, value));
    return values !== undefined;
  }

  /** Yields the members of each leaf. It keeps none open, so a whole read holds only one decoded leaf at a time. */
  *read(leaves: readonly Branch<Leaf>[]): Generator<Leaf, void> {
    const values = this.#valuesOf(leaves.filter(isClosed))?.values();
    if (values === undefined) return;
    for (const leaf of leaves) yield leaf.members ?? this.#decodeLeaf(leaf, values.next().value!);
  }

  /** Descends level by level, with one request to the source for each. `select` chooses among a level's branches. */
  leaves(select: (level: readonly Branch<Leaf>[]) => readonly Branch<Leaf>[]): readonly Branch<Leaf>[] {
    let level: readonly Branch<Leaf>[] = [this.root];
    for (let height = this.root.height; height > 0; height -= 1) {
      if (!this.open(level)) return [];
      level = select(level.flatMap(({ children }) => children!));
    }
    return level;
  }

  /** Returns the opened branches from the root to a leaf, or undefined if a page is missing. */
  pathTo(checksum: number): readonly Branch<Leaf>[] | undefined {
    const path = [this.root];
    for (let branch = this.root; branch.height > 0; path.push(branch)) {
      branch = branch.children![indexFor(branch.children!, checksum)]!;
      if (isClosed(branch) && !this.open([branch])) return undefined;
    }
    return path;
  }

  #valuesOf(branches: readonly Branch<Leaf>[]): readonly Bytes[] | undefined {
    return branches.length === 0 ? [] : this.#parts.source(branches.map(({ ref }) => ref!.id));
  }

  #fill(branch: Branch<Leaf>, value: Bytes): void {
    if (branch.height === 0) {
      branch.members = this.#decodeLeaf(branch, value);
      return;
    }
    this.#decoding(() => {
      const index = this.#parts.decodeIndex(value);
      expectForm(index.height === branch.height);
      branch.children = branchesOf(index.refs, index.height - 1);
      this.cache?.addIndex(branch.ref!.id, index);
    });
  }

  #decodeLeaf({ ref }: Branch<Leaf>, value: Bytes): Leaf {
    return this.#decoding(() => this.#parts.decodeLeaf(value, ref!.id));
  }

  #decoding<Result>(decode: () => Result): Result {
    return decodingOf(this.#parts.key, this.type, decode);
  }
}

/** Turns the SyntaxError of a damaged value into the ReplyError that names its key. */
export function decodingOf<Result>(key: Bytes, type: MarkedType, decode: () => Result): Result {
  try {
    return decode();
  } catch (cause) {
    if (!(cause instanceof SyntaxError)) throw cause;
    throw new ReplyError(damageMessage(key, type), { cause });
  }
}

/** Returns the place of the branch to which a member with this checksum belongs. */
export function indexFor(siblings: readonly Branch[], checksum: number): number {
  return Math.max(0, countBefore(siblings, ({ ref }) => ref!.firstChecksum <= checksum) - 1);
}

export function branchesOf<Leaf>(refs: readonly PageRef[], height: number): Branch<Leaf>[] {
  return refs.map((ref) => ({ height, ref, count: ref.count, isChanged: false }));
}

function isClosed({ members, children }: Branch): boolean {
  return members === undefined && children === undefined;
}
