/**
 * Works out the stored form of a changed collection. Pages never change, so a change writes a new leaf, and a new
 * page for each index above it. A page that has grown too large is split, and one that has shrunk joins a neighbour.
 */
import { KIB, LIMITS } from '../../base/limits.ts';
import type { Bytes } from '../resp/reply.ts';
import {
  type PageRef,
  type Summary,
  checksumOf,
  encodeHead,
  encodeIndex,
  pageIdOf,
  summarize,
} from './page-refs.ts';
import { type Branch, type PageTree, branchesOf } from './page-tree.ts';
import { type Members, encodeCollection, encodeMember, joinMembers } from './stored-value.ts';

export interface WrittenCollection {
  /** The whole collection in format 1, or its head. */
  readonly value: Bytes;
  /** The new pages, by their ids. */
  readonly pages: ReadonlyMap<string, Bytes>;
  /** The ids of stored pages that the collection no longer has. */
  readonly replacedIds: readonly string[];
}

/** A member on its way into a leaf. */
interface Line extends Summary {
  readonly text: Bytes;
}

/** Says how the items of one height fill pages. */
interface Level<Item extends Summary> {
  /** Returns the items of an opened branch, in the order of their checksums. */
  readonly itemsOf: (branch: Branch) => readonly Item[];
  readonly weightOf: (item: Item) => number;
  readonly weightMax: number;
  readonly write: (items: readonly Item[]) => PageRef;
}

/** An entry of an index takes about 60 bytes, so an index page is about a quarter as large as a leaf. */
const LEAF_BYTES_PER_ENTRY = 256;
const ENTRIES_MAX_MIN = 4;
/** A changed page that is no fuller than this joins a neighbour. */
const FILL_MIN = 0.25;
const NO_PAGES: ReadonlyMap<string, Bytes> = new Map();

/**
 * @param leafBytes the size that a leaf may reach, unless it has only one member.
 * @param mayBeginPaging false if a collection without pages has to stay one value.
 */
export function writeTree(tree: PageTree, leafBytes: number, mayBeginPaging: boolean): WrittenCollection {
  const { members } = tree.root;
  if (members !== undefined) {
    const value = encodeCollection({ type: tree.type, members });
    if (!mayBeginPaging || staysOneValue(value, members, leafBytes)) {
      return { value, pages: NO_PAGES, replacedIds: [] };
    }
  }
  return new TreeWriter(tree, leafBytes).write();
}

/** A session, or a cache entry with a few long fields, is read whole. Pages would only add round trips. */
function staysOneValue(value: Bytes, members: Members, leafBytes: number): boolean {
  const hasFewMembers = members.size <= leafBytes / KIB;
  return value.length <= (hasFewMembers ? LIMITS.valueBytesMax - 64 * KIB : 2 * leafBytes);
}

class TreeWriter {
  readonly #tree: PageTree;
  readonly #leaves: Level<Line>;
  readonly #entriesMax: number;
  readonly #pages = new Map<string, Bytes>();
  /** The entries of each index page in `#pages`. */
  readonly #newIndexes = new Map<string, readonly PageRef[]>();
  readonly #replacedIds = new Set<string>();

  constructor(tree: PageTree, leafBytes: number) {
    this.#tree = tree;
    this.#entriesMax = Math.max(ENTRIES_MAX_MIN, Math.floor(leafBytes / LEAF_BYTES_PER_ENTRY));
    this.#leaves = {
      itemsOf: ({ members }) => linesOf(members!),
      weightOf: ({ bytes }) => bytes,
      weightMax: leafBytes,
      write: (lines) =>
        this.#addPage(
          joinMembers(
            tree.type,
            lines.map(({ text }) => text),
          ),
          lines,
        ),
    };
  }

  write(): WrittenCollection {
    const { root, type } = this.#tree;
    let height = Math.max(1, root.height);
    let refs = root.height === 0 ? pack(linesOf(root.members!), this.#leaves) : this.#rewrite(root);
    for (; refs.length > this.#entriesMax; height += 1) refs = pack(refs, this.#indexLevel(height));
    for (; refs.length === 1 && height > 1; height -= 1) refs = this.#dissolveIndex(refs[0]!, height - 1);
    // A single leaf is a value of format 1, and needs no head.
    const value = refs.length === 1 ? this.#dissolveLeaf(refs[0]!) : encodeHead(type, { height, refs });

    // A change may have left a page as it was.
    for (const id of this.#replacedIds) {
      if (this.#pages.delete(id)) this.#replacedIds.delete(id);
    }
    return { value, pages: this.#pages, replacedIds: [...this.#replacedIds] };
  }

  /** Returns the new entries of an opened index. */
  #rewrite({ height, children }: Branch): readonly PageRef[] {
    return height === 1
      ? this.#rewriteSiblings(children!, this.#leaves)
      : this.#rewriteSiblings(children!, this.#indexLevel(height - 1));
  }

  /** Packs each run of changed siblings anew. */
  #rewriteSiblings<Item extends Summary>(siblings: readonly Branch[], level: Level<Item>): PageRef[] {
    const refs: PageRef[] = [];
    const itemsOf = (branch: Branch): readonly Item[] => {
      this.#replacedIds.add(branch.ref!.id);
      return this.#tree.open([branch]) ? level.itemsOf(branch) : [];
    };
    const isSparse = (items: readonly Item[]): boolean =>
      items.length > 0 && weigh(items, level) <= FILL_MIN * level.weightMax;
    let run: Item[] = [];
    let lastKept: Branch | undefined;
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

  #indexLevel(height: number): Level<PageRef> {
    return {
      itemsOf: (branch) => this.#rewrite(branch),
      weightOf: () => 1,
      weightMax: this.#entriesMax,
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

  /** Takes an index page out of the tree, and returns its entries. */
  #dissolveIndex(ref: PageRef, height: number): readonly PageRef[] {
    if (this.#pages.delete(ref.id)) return this.#newIndexes.get(ref.id)!;
    return this.#dissolveStored(ref, height).children?.map((child) => child.ref!) ?? [];
  }

  #dissolveLeaf(ref: PageRef): Bytes {
    const value = this.#pages.get(ref.id);
    if (this.#pages.delete(ref.id)) return value!;
    const { members = new Map() } = this.#dissolveStored(ref, 0);
    return encodeCollection({ type: this.#tree.type, members });
  }

  #dissolveStored(ref: PageRef, height: number): Branch {
    const branches = branchesOf([ref], height);
    this.#replacedIds.add(ref.id);
    this.#tree.open(branches);
    return branches[0]!;
  }
}

function linesOf(members: Members): Line[] {
  const lines: Line[] = [];
  for (const [name, content] of members) {
    const text = encodeMember(name, content);
    const score = typeof content === 'number' ? content : 0;
    // A comma and a line break follow each member.
    lines.push({
      text,
      firstChecksum: checksumOf(name),
      count: 1,
      bytes: text.length + 2,
      minScore: score,
      maxScore: score,
    });
  }
  return lines.sort((one, other) => one.firstChecksum - other.firstChecksum);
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
    // Members with one checksum share a leaf, because a lookup goes to only one.
    if (isFull && index > start && item.firstChecksum !== items[index - 1]!.firstChecksum) {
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
