/**
 * Holds the pages of one collection that a transaction has opened. A small collection is a tree of one leaf.
 *
 * Pages come from a `PageSource`, which may not have them yet. Such a page looks empty here. The source notes the
 * miss, which makes the whole evaluation void, so no reply and no write ever rests on it.
 */
import type { CollectionType } from '../../protocol/collection-mark.ts';
import { type Bytes, ReplyError } from '../resp/reply.ts';
import { type Index, type PageRef, decodeIndex, isHead } from './page-refs.ts';
import { type Members, damageMessage, decodeMembers, expectForm } from './stored-value.ts';

/** Returns the values of all these pages, or undefined if it lacks one of them. */
export type PageSource = (ids: readonly string[]) => readonly Bytes[] | undefined;

/** Both methods throw a SyntaxError for a damaged value. */
export interface Decoder {
  decodeMembers(type: CollectionType, stored: Bytes): Members;
  decodeIndex(stored: Bytes): Index;
}

const PLAIN_DECODER: Decoder = { decodeMembers, decodeIndex };

/** A page, or the collection's own value. */
export interface Branch {
  /** A leaf has the height 0. */
  readonly height: number;
  /** What the parent's stored index says of this page. The root has none. */
  readonly ref: PageRef | undefined;
  /** The number of members, with the changes so far. */
  count: number;
  isChanged: boolean;
  /** An opened leaf has members, and an opened index has children. */
  members?: Members;
  children?: readonly Branch[];
}

export class PageTree {
  readonly type: CollectionType;
  readonly root: Branch;
  readonly #key: Bytes;
  readonly #source: PageSource;
  readonly #decoder: Decoder;

  /** @throws ReplyError if the stored value is damaged. So do the methods, for a page. */
  constructor(
    key: Bytes,
    type: CollectionType,
    content: Bytes | Members,
    source: PageSource,
    decoder = PLAIN_DECODER,
  ) {
    this.type = type;
    this.#key = key;
    this.#source = source;
    this.#decoder = decoder;
    if (typeof content === 'string' && isHead(content)) {
      const { height, refs } = this.#decoding(() => decoder.decodeIndex(content));
      const count = refs.reduce((sum, ref) => sum + ref.count, 0);
      this.root = { height, ref: undefined, count, isChanged: false, children: branchesOf(refs, height - 1) };
    } else {
      const members = typeof content === 'string' ? this.#decodeLeaf(content) : content;
      this.root = { height: 0, ref: undefined, count: members.size, isChanged: false, members };
    }
  }

  /** Opens these branches, and keeps them open. Returns false if a page is missing. */
  open(branches: readonly Branch[]): boolean {
    const closed = branches.filter(isClosed);
    const values = this.#valuesOf(closed);
    values?.forEach((value, index) => this.#fill(closed[index]!, value));
    return values !== undefined;
  }

  /** Yields the members of each leaf. It keeps none open, so a whole read holds only one decoded leaf at a time. */
  *read(leaves: readonly Branch[]): Generator<Members, void> {
    const values = this.#valuesOf(leaves.filter(isClosed))?.values();
    if (values === undefined) return;
    for (const { members } of leaves) yield members ?? this.#decodeLeaf(values.next().value!);
  }

  /** Descends level by level, with one request to the source for each. `select` chooses among a level's branches. */
  leaves(select: (level: readonly Branch[]) => readonly Branch[]): readonly Branch[] {
    let level: readonly Branch[] = [this.root];
    for (let height = this.root.height; height > 0; height -= 1) {
      if (!this.open(level)) return [];
      level = select(level.flatMap(({ children }) => children!));
    }
    return level;
  }

  /** Returns the opened branches from the root to a leaf, or undefined if a page is missing. */
  pathTo(checksum: number): readonly Branch[] | undefined {
    const path = [this.root];
    for (let branch = this.root; branch.height > 0; path.push(branch)) {
      branch = branch.children![indexFor(branch.children!, checksum)]!;
      if (isClosed(branch) && !this.open([branch])) return undefined;
    }
    return path;
  }

  #valuesOf(branches: readonly Branch[]): readonly Bytes[] | undefined {
    return branches.length === 0 ? [] : this.#source(branches.map(({ ref }) => ref!.id));
  }

  #fill(branch: Branch, value: Bytes): void {
    if (branch.height === 0) {
      branch.members = this.#decodeLeaf(value);
      return;
    }
    this.#decoding(() => {
      const { height, refs } = this.#decoder.decodeIndex(value);
      expectForm(height === branch.height);
      branch.children = branchesOf(refs, height - 1);
    });
  }

  #decodeLeaf(value: Bytes): Members {
    return this.#decoding(() => this.#decoder.decodeMembers(this.type, value));
  }

  #decoding<Result>(decode: () => Result): Result {
    try {
      return decode();
    } catch (cause) {
      if (!(cause instanceof SyntaxError)) throw cause;
      throw new ReplyError(damageMessage(this.#key, this.type), { cause });
    }
  }
}

/** Returns the place of the branch to which a member with this checksum belongs. */
export function indexFor(siblings: readonly Branch[], checksum: number): number {
  return Math.max(
    0,
    siblings.findLastIndex(({ ref }) => ref!.firstChecksum <= checksum),
  );
}

export function branchesOf(refs: readonly PageRef[], height: number): Branch[] {
  return refs.map((ref) => ({ height, ref, count: ref.count, isChanged: false }));
}

function isClosed({ members, children }: Branch): boolean {
  return members === undefined && children === undefined;
}
