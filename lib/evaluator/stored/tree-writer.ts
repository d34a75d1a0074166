/**
 * Works out the stored form of a changed collection. Pages never change, so a change writes a new leaf, and a new
 * page for each index above it. A page that has grown too large is split, and one that has shrunk joins a neighbour.
 */
import { isSequenceType } from '../../protocol/collection-mark.ts';
import type { Bytes } from '../resp/reply.ts';
import { type Index, type PageRef, type Summary, encodeIndex, pageIdOf, summarize } from './page-refs.ts';
import { type Branch, type PageTree, branchesOf } from './page-tree.ts';

export interface WrittenCollection {
  /** The whole collection, or its head. */
  readonly value: Bytes;
  /** The new pages, by their ids. */
  readonly pages: ReadonlyMap<string, Bytes>;
  /** The ids of stored pages that the collection no longer has. */
  readonly replacedIds: readonly string[];
}

/** A member on its way into a leaf. */
export interface Line extends Summary {
  readonly text: Bytes;
}

/** Says how the pages of one type look. */
export interface TreeFormat<Leaf> {
  /** The size that a leaf may reach, unless it has only one member. */
  readonly leafBytes: number;
  /** These bound the entries of an index page, and of the head. */
  readonly entriesMax: number;
  readonly headEntriesMax: number;
  /** A changed page joins a neighbour if it is no fuller than this. */
  readonly fillMin: number;
  /** Returns the members of a leaf in their stored order. */
  readonly linesOf: (leaf: Leaf) => readonly Line[];
  readonly encodeLeaf: (texts: readonly Bytes[]) => Bytes;
  /** Is called for each new leaf. */
  readonly onLeaf?: (ref: PageRef, lines: readonly Line[]) => void;
}

/** Says how the items of one height fill pages. */
interface Level<Item extends Summary, Leaf = never> {
  /** Returns the items of an opened branch, in their stored order. */
  readonly itemsOf: (branch: Branch<Leaf>) => readonly Item[];
  readonly weightOf: (item: Item) => number;
  readonly weightMax: number;
  /** True if a lookup goes by checksum. It goes to only one page, so items with one checksum have to share it. */
  readonly hasChecksums: boolean;
  readonly write: (items: readonly Item[]) => PageRef;
}

/** An entry of an index takes about 60 bytes, so an index page is about a quarter as large as a leaf. */
const LEAF_BYTES_PER_ENTRY = 256;
const ENTRIES_MAX_MIN = 4;
const NO_PAGES: ReadonlyMap<string, Bytes> = new Map();

export function entriesMaxFor(leafBytes: number): number {
  return Math.max(ENTRIES_MAX_MIN, Math.floor(leafBytes / LEAF_BYTES_PER_ENTRY));
}

export function withoutPages(value: Bytes): WrittenCollection {
  return { value, pages: NO_PAGES, replacedIds: [] };
}

export class TreeWriter<Leaf> {
  readonly #tree: PageTree<Leaf>;
  readonly #format: TreeFormat<Leaf>;
  readonly #leaves: Level<Line, Leaf>;
  readonly #pages = new Map<string, Bytes>();
  /** The entries of each index page in `#pages`. */
  readonly #newIndexes = new Map<string, readonly PageRef[]>();
  readonly #replacedIds = new Set<string>();

  constructor(tree: PageTree<Leaf>, format: TreeFormat<Leaf>) {
    this.#tree = tree;
    this.#format = format;
    this.#leaves = {
      itemsOf: ({ members }) => format.linesOf(members!),
      weightOf: ({ bytes }) => bytes,
      weightMax: format.leafBytes,
      hasChecksums: !isSequenceType(tree.type),
      write: (lines) => {
        const ref = this.#addPage(format.encodeLeaf(lines.map(({ text }) => text)), lines);
        format.onLeaf?.(ref, lines);
        return ref;
      },
    };
  }

  /** Writes the changed pages, and returns the index for the head. */
  writeIndex(): Index {
    const { root } = this.#tree;
    const { headEntriesMax } = this.#format;
    let height = Math.max(1, root.height);
    let refs = root.height === 0 ? pack(this.#leaves.itemsOf(root), this.#leaves) : this.#rewrite(root);
    // A head that is smaller than a page may have a lone entry, and keeps it until the page below has changed.
    for (; refs.length === 1 && height > 1 && this.#fitsHead(refs[0]!); height -= 1) {
      refs = this.#dissolveIndex(refs[0]!, height - 1);
    }
    for (; refs.length > headEntriesMax; height += 1) refs = pack(refs, this.#indexLevel(height));
    return { height, refs };
  }

  /** Takes a leaf out of the tree, and returns its value. */
  dissolveLeaf(ref: PageRef): Bytes {
    const value = this.#pages.get(ref.id);
    if (this.#pages.delete(ref.id)) return value!;
    const { members } = this.#dissolveStored(ref, 0);
    const lines = members === undefined ? [] : this.#format.linesOf(members);
    return this.#format.encodeLeaf(lines.map(({ text }) => text));
  }

  /** @param value the new value of the collection's own key. */
  finish(value: Bytes): WrittenCollection {
    // A change may have left a page as it was.
    for (const id of this.#replacedIds) {
      if (this.#pages.delete(id)) this.#replacedIds.delete(id);
    }
    return { value, pages: this.#pages, replacedIds: [...this.#replacedIds] };
  }

  /** Returns the new entries of an opened index. */
  #rewrite({ height, children }: Branch<Leaf>): readonly PageRef[] {
    return height === 1
      ? this.#rewriteSiblings(children!, this.#leaves)
      : this.#rewriteSiblings(children!, this.#indexLevel(height - 1));
  }

  /** Packs each run of changed siblings anew. */
  #rewriteSiblings<Item extends Summary>(
    siblings: readonly Branch<Leaf>[],
    level: Level<Item, Leaf>,
  ): PageRef[] {
    const refs: PageRef[] = [];
    const itemsOf = (branch: Branch<Leaf>): readonly Item[] => {
      if (branch.ref !== undefined) this.#replacedIds.add(branch.ref.id);
      return this.#tree.open([branch]) ? level.itemsOf(branch) : [];
    };
    const isSparse = (items: readonly Item[]): boolean =>
      items.length > 0 && weigh(items, level) <= this.#format.fillMin * level.weightMax;
    let run: Item[] = [];
    let lastKept: Branch<Leaf> | undefined;
    for (const sibling of siblings) {
      if (sibling.isChanged || isSparse(run)) {
        for (const item of itemsOf(sibling)) run.push(item);
        continue;
      }
      refs.push(...pack(run, level), sibling.ref!);
      run = [];
      lastKept = sibling;
    }
    if (isSparse(run) && lastKept !== undefined) {
      refs.pop();
      run = [...itemsOf(lastKept), ...run];
    }
    return refs.concat(pack(run, level));
  }

  #indexLevel(height: number): Level<PageRef, Leaf> {
    return {
      itemsOf: (branch) => this.#rewrite(branch),
      weightOf: () => 1,
      weightMax: this.#format.entriesMax,
      hasChecksums: this.#leaves.hasChecksums,
      write: (refs) => {
        const ref = this.#addPage(encodeIndex(this.#tree.type, { height, refs }), refs);
        this.#newIndexes.set(ref.id, refs);
        return ref;
      },
    };
  }

  #addPage(value: Bytes, items: readonly Summary[]): PageRef {
    const id = pageIdOf(value);
    this.#pages.set(id, value);
    return { ...summarize(items), id };
  }

  #fitsHead({ id }: PageRef): boolean {
    const { entriesMax, headEntriesMax } = this.#format;
    return (this.#newIndexes.get(id)?.length ?? entriesMax) <= headEntriesMax;
  }

  /** Takes an index page out of the tree, and returns its entries. */
  #dissolveIndex(ref: PageRef, height: number): readonly PageRef[] {
    if (this.#pages.delete(ref.id)) return this.#newIndexes.get(ref.id)!;
    return this.#dissolveStored(ref, height).children?.map((child) => child.ref!) ?? [];
  }

  #dissolveStored(ref: PageRef, height: number): Branch<Leaf> {
    const branches = branchesOf<Leaf>([ref], height);
    this.#replacedIds.add(ref.id);
    this.#tree.open(branches);
    return branches[0]!;
  }
}

/** Writes the items into as few pages as hold them, each about as full as the others. */
function pack<Item extends Summary>(items: readonly Item[], level: Level<Item>): PageRef[] {
  const totalWeight = weigh(items, level);
  const targetWeight = totalWeight / Math.ceil(totalWeight / level.weightMax);
  const refs: PageRef[] = [];
  let start = 0;
  let weight = 0;
  for (const [index, item] of items.entries()) {
    const isFull = weight >= targetWeight || weight + level.weightOf(item) > level.weightMax;
    const isTied = level.hasChecksums && item.firstChecksum === items[index - 1]?.firstChecksum;
    if (isFull && index > start && !isTied) {
      refs.push(level.write(items.slice(start, index)));
      start = index;
      weight = 0;
    }
    weight += level.weightOf(item);
  }
  return start < items.length ? [...refs, level.write(items.slice(start))] : refs;
}

function weigh<Item extends Summary>(items: readonly Item[], { weightOf }: Level<Item>): number {
  return items.reduce((sum, item) => sum + weightOf(item), 0);
}
