/**
 * Writes a changed collection as a copy-on-write tree. Pages are immutable, so a change writes a new leaf and
 * a new copy of each index page above it. An oversized page is split, and an underfull page is merged with a
 * neighbour.
 */
import { isSequenceType } from '../../../protocol/collection-mark.ts';
import type { Bytes } from '../resp/reply.ts';
import { type Index, type PageRef, type Summary, encodeIndex, pageIdOf, summarize } from './page-refs.ts';
import { type Branch, type PageTree, branchesOf } from './page-tree.ts';

export interface WrittenCollection {
  /**
   * The new value of the collection's key: the whole collection or, if it has pages, the root of their tree.
   */
  readonly value: Bytes;
  /** The new pages, by their ids. */
  readonly pages: ReadonlyMap<string, Bytes>;
  /** The ids of stored pages that the collection no longer has. */
  readonly replacedIds: readonly string[];
}

/** An encoded member that is ready to be written to a leaf page. */
export interface Line extends Summary {
  readonly text: Bytes;
}

/** The page sizes and the leaf encoding for one type of collection. */
export interface TreeFormat<Leaf> {
  /** The size that a leaf may reach, unless it has only one member. */
  readonly leafBytes: number;
  /** The maximum number of entries in an index page, and in the root's index. */
  readonly entriesMax: number;
  readonly rootEntriesMax: number;
  /** The minimum fill factor. A changed page at or below it is merged with a neighbour. */
  readonly fillMin: number;
  /** Returns the members of a leaf in their stored order. */
  readonly linesOf: (leaf: Leaf) => readonly Line[];
  readonly encodeLeaf: (texts: readonly Bytes[]) => Bytes;
  /** Called for each newly written leaf page. */
  readonly onLeaf?: (ref: PageRef, lines: readonly Line[]) => void;
}

/** How one level of the tree is divided into pages. Its items are members, or references to child pages. */
interface Level<Item extends Summary, Leaf = never> {
  /** Returns the members or child references of a loaded page, in their stored order. */
  readonly itemsOf: (branch: Branch<Leaf>) => readonly Item[];
  readonly weightOf: (item: Item) => number;
  readonly weightMax: number;
  /** True if lookups go by checksum. They read one page, so equal checksums must stay together. */
  readonly hasChecksums: boolean;
  readonly write: (items: readonly Item[]) => PageRef;
}

/** An index page may have one entry, of about 60 bytes, for this many bytes of the leaf size. */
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
  /** The entries of each new index page, by its id. */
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

  /** Encodes the changed pages, and returns the root's index. */
  writeIndex(): Index {
    const { root } = this.#tree;
    const { rootEntriesMax } = this.#format;
    let height = Math.max(1, root.height);
    let refs = root.height === 0 ? pack(this.#leaves.itemsOf(root), this.#leaves) : this.#rewrite(root);
    // While the root has a single child whose entries are sure to fit, remove that level.
    for (; refs.length === 1 && height > 1 && this.#fitsRoot(refs[0]!); height -= 1) {
      refs = this.#dissolveIndex(refs[0]!, height - 1);
    }
    for (; refs.length > rootEntriesMax; height += 1) refs = pack(refs, this.#indexLevel(height));
    return { height, refs };
  }

  /** Drops a leaf page, and returns its content for use as the key's value. */
  dissolveLeaf(ref: PageRef): Bytes {
    const value = this.#pages.get(ref.id);
    if (this.#pages.delete(ref.id)) return value!;
    const { members } = this.#dissolveStored(ref, 0);
    const lines = members === undefined ? [] : this.#format.linesOf(members);
    return this.#format.encodeLeaf(lines.map(({ text }) => text));
  }

  /** Returns the pages to write and to delete. @param value the new value of the collection's own key. */
  finish(value: Bytes): WrittenCollection {
    // A rewritten page with unchanged content has the same id, so it needs neither a write nor a delete.
    for (const id of this.#replacedIds) {
      if (this.#pages.delete(id)) this.#replacedIds.delete(id);
    }
    return { value, pages: this.#pages, replacedIds: [...this.#replacedIds] };
  }

  /** Writes the changes below a loaded index node, and returns its new entries. */
  #rewrite({ height, children }: Branch<Leaf>): readonly PageRef[] {
    return height === 1
      ? this.#rewriteSiblings(children!, this.#leaves)
      : this.#rewriteSiblings(children!, this.#indexLevel(height - 1));
  }

  /** Repacks each run of adjacent changed pages. An underfull run takes in an unchanged neighbour. */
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

  #fitsRoot({ id }: PageRef): boolean {
    const { entriesMax, rootEntriesMax } = this.#format;
    return (this.#newIndexes.get(id)?.length ?? entriesMax) <= rootEntriesMax;
  }

  /** Drops an index page, and returns its entries. */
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

/** Distributes the items evenly over as few pages as possible, and writes those pages. */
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
