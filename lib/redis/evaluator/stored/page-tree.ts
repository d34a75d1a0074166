/**
 * The in-memory tree of one collection's pages, which are loaded on demand. A small collection is a single
 * leaf.
 *
 * A page that the `PageSource` has not fetched yet appears empty. The source records the miss, and the
 * evaluation is discarded and repeated, so no reply or write is ever based on a missing page.
 */
import type { MarkedType } from '../../../protocol/collection-mark.ts';
import { type Bytes, ReplyError } from '../resp/reply.ts';
import { countBefore } from './chunked-list.ts';
import type { Index, PageRef } from './page-refs.ts';
import type { ScoreCache } from './score-cache.ts';
import { damageMessage, expectForm } from './stored-value.ts';

/** Returns the contents of the given pages, or undefined if any of them has not been fetched. */
export type PageSource = (ids: readonly string[]) => readonly Bytes[] | undefined;

/**
 * What a `PageTree` needs to load and decode its pages. Both decoders throw a SyntaxError for a corrupt page.
 */
export interface TreeOptions<Leaf, Type extends MarkedType> {
  readonly key: Bytes;
  readonly type: Type;
  readonly source: PageSource;
  readonly decodeLeaf: (stored: Bytes, id: string) => Leaf;
  readonly decodeIndex: (stored: Bytes) => Index;
  /** Only sorted sets have a cache. */
  readonly cache?: ScoreCache | undefined;
}

/** A node of a collection's tree: a page, or the root, which is stored under the collection's own key. */
export interface Branch<Leaf = unknown> {
  /** 0 for a leaf. */
  readonly height: number;
  /** The parent's entry for this page. Undefined for the root, and for a page that is not stored yet. */
  readonly ref: PageRef | undefined;
  /** The number of members in this subtree, including uncommitted changes. */
  count: number;
  isChanged: boolean;
  /** Once the page is loaded, a leaf has `members`, and an index page has `children`. */
  members?: Leaf;
  children?: readonly Branch<Leaf>[];
}

export class PageTree<Leaf, Type extends MarkedType = MarkedType> {
  readonly type: Type;
  readonly root: Branch<Leaf>;
  readonly #options: TreeOptions<Leaf, Type>;

  /** The methods throw a ReplyError if a page is damaged. */
  constructor(
    options: TreeOptions<Leaf, Type>,
    root: Index | { readonly members: Leaf; readonly count: number },
  ) {
    this.type = options.type;
    this.#options = options;
    if ('refs' in root) {
      const { height, refs } = root;
      const count = refs.reduce((sum, ref) => sum + ref.count, 0);
      this.root = { height, ref: undefined, count, isChanged: false, children: branchesOf(refs, height - 1) };
    } else {
      this.root = { height: 0, ref: undefined, count: root.count, isChanged: false, members: root.members };
    }
  }

  get cache(): ScoreCache | undefined {
    return this.#options.cache;
  }

  /** Loads the members or children of these nodes. Returns false if a page has not been fetched. */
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

  /** Yields each leaf's members without keeping them, so that a scan holds one decoded leaf at a time. */
  *read(leaves: readonly Branch<Leaf>[]): Generator<Leaf, void> {
    const values = this.#valuesOf(leaves.filter(isClosed))?.values();
    if (values === undefined) return;
    for (const leaf of leaves) yield leaf.members ?? this.#decodeLeaf(leaf, values.next().value!);
  }

  /**
   * Descends to the leaves, with one page request per tree level. At each level, `select` chooses the nodes
   * to follow.
   */
  leaves(select: (level: readonly Branch<Leaf>[]) => readonly Branch<Leaf>[]): readonly Branch<Leaf>[] {
    let level: readonly Branch<Leaf>[] = [this.root];
    for (let height = this.root.height; height > 0; height -= 1) {
      if (!this.open(level)) return [];
      level = select(level.flatMap(({ children }) => children!));
    }
    return level;
  }

  /** Returns the path from the root to a checksum's leaf, or undefined if a page has not been fetched. */
  pathTo(checksum: number): readonly Branch<Leaf>[] | undefined {
    const path = [this.root];
    for (let branch = this.root; branch.height > 0; path.push(branch)) {
      branch = branch.children![indexFor(branch.children!, checksum)]!;
      if (isClosed(branch) && !this.open([branch])) return undefined;
    }
    return path;
  }

  #valuesOf(branches: readonly Branch<Leaf>[]): readonly Bytes[] | undefined {
    return branches.length === 0 ? [] : this.#options.source(branches.map(({ ref }) => ref!.id));
  }

  #fill(branch: Branch<Leaf>, value: Bytes): void {
    if (branch.height === 0) {
      branch.members = this.#decodeLeaf(branch, value);
      return;
    }
    this.#decoding(() => {
      const index = this.#options.decodeIndex(value);
      expectForm(index.height === branch.height);
      branch.children = branchesOf(index.refs, index.height - 1);
      this.cache?.addIndex(branch.ref!.id, index);
    });
  }

  #decodeLeaf({ ref }: Branch<Leaf>, value: Bytes): Leaf {
    return this.#decoding(() => this.#options.decodeLeaf(value, ref!.id));
  }

  #decoding<Result>(decode: () => Result): Result {
    return decodingOf(this.#options.key, this.type, decode);
  }
}

/** Runs `decode`, and converts the SyntaxError for a corrupt value into an error reply that names the key. */
export function decodingOf<Result>(key: Bytes, type: MarkedType, decode: () => Result): Result {
  try {
    return decode();
  } catch (cause) {
    if (!(cause instanceof SyntaxError)) throw cause;
    throw new ReplyError(damageMessage(key, type), { cause });
  }
}

/** Returns the index of the sibling to which a member with this checksum belongs. */
export function indexFor(siblings: readonly Branch[], checksum: number): number {
  return Math.max(0, countBefore(siblings, ({ ref }) => ref!.firstChecksum <= checksum) - 1);
}

export function branchesOf<Leaf>(refs: readonly PageRef[], height: number): Branch<Leaf>[] {
  return refs.map((ref) => ({ height, ref, count: ref.count, isChanged: false }));
}

function isClosed({ members, children }: Branch): boolean {
  return members === undefined && children === undefined;
}
