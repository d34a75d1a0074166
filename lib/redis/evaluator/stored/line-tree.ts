/**
 * Accesses the paged middle of a list or stream (see sequence.ts) by position. Each method loads only the
 * pages that it needs. The `end` of a range is exclusive.
 */
import type { Bytes } from '../resp/reply.ts';
import type { Branch, PageTree } from './page-tree.ts';

type Lines = readonly Bytes[];

/** A subtree, and the index of its first element. */
interface LocatedBranch {
  readonly branch: Branch<Lines>;
  readonly start: number;
}

export interface FittedRange {
  readonly end: number;
  readonly bytes: number;
}

export class LineTree {
  readonly tree: PageTree<Lines>;

  /** The tree's root must be an index node, and not a leaf. It may have no children. */
  constructor(tree: PageTree<Lines>) {
    this.tree = tree;
  }

  get size(): number {
    return this.tree.root.count;
  }

  /** Returns no lines if a page has not been fetched. */
  slice(start: number, end: number): Bytes[] {
    if (end <= 0 || start >= this.size) return [];
    const leaves = this.#leavesWithin(start, end);
    const branches = leaves.map(({ branch }) => branch);
    // A command that needs a single leaf will probably use it again, so keep it decoded.
    if (branches.length === 1 && !this.tree.open(branches)) return [];
    const lines: Bytes[] = [];
    this.tree.read(branches).forEach((leaf, index) => {
      const leafStart = leaves[index]!.start;
      for (const line of leaf.slice(Math.max(0, start - leafStart), end - leafStart)) lines.push(line);
    });
    return lines;
  }

  /**
   * Returns the end and the size of the longest prefix of a range whose leaves fit in `bytesMax`. It reads
   * only index pages.
   */
  fit(
    start: number,
    end: number,
    bytesMax: number,
    parent: LocatedBranch = { branch: this.tree.root, start: 0 },
  ): FittedRange {
    let bytes = 0;
    if (parent.branch.height === 0 || !this.tree.open([parent.branch])) {
      return { end: Math.max(start, parent.start), bytes };
    }
    for (const child of childrenWithin(parent, start, end)) {
      const { ref, height, count } = child.branch;
      const wholeBytes = ref?.bytes ?? 0;
      const isWhole = height === 0 || (child.start >= start && child.start + count <= end);
      const part =
        isWhole && bytes + wholeBytes <= bytesMax
          ? { end, bytes: wholeBytes }
          : this.fit(start, end, bytesMax - bytes, child);
      bytes += part.bytes;
      if (part.end < end) return { end: part.end, bytes };
    }
    return { end, bytes };
  }

  /** Returns the index range of the leaf page that contains the given element, without reading that page. */
  leafAround(index: number): { readonly start: number; readonly end: number } {
    const [leaf] = this.#leavesWithin(index, index + 1);
    return {
      start: leaf?.start ?? index,
      end: leaf === undefined ? index + 1 : leaf.start + leaf.branch.count,
    };
  }

  /** A subtree that is removed entirely is not read. */
  remove(start: number, end: number, branch = this.tree.root): void {
    if (Math.max(start, 0) >= Math.min(end, branch.count)) return;
    const isWhole = start <= 0 && end >= branch.count;
    if (isWhole && branch.members === undefined && branch.children === undefined) {
      // The primary's garbage collection later deletes the pages that this leaves unreferenced.
      if (branch.height === 0) branch.members = [];
      else branch.children = [];
    }
    if (!this.tree.open([branch])) return;
    const from = Math.max(start, 0);
    const removedCount = Math.min(end, branch.count) - from;
    if (branch.height === 0) branch.members = branch.members!.toSpliced(from, removedCount);
    for (const child of childrenWithin({ branch, start: 0 }, start, end)) {
      this.remove(start - child.start, end - child.start, child.branch);
    }
    branch.count -= removedCount;
    branch.isChanged = true;
  }

  /** Lines at the start or the end get a new leaf, which saves fetching the existing one. */
  insert(index: number, lines: Lines, branch = this.tree.root): void {
    if (lines.length === 0 || !this.tree.open([branch])) return;
    const { height, members, children = [] } = branch;
    const [holder] =
      index === 0
        ? children.map((child) => ({ branch: child, start: 0 }))
        : childrenWithin({ branch, start: 0 }, index - 1, index);
    if (members !== undefined) {
      branch.members = members.slice(0, index).concat(lines, members.slice(index));
    } else if (holder === undefined || (height === 1 && (index === 0 || index === branch.count))) {
      const added = newBranch(height - 1, lines);
      branch.children = index === 0 ? [added, ...children] : [...children, added];
    } else this.insert(index - holder.start, lines, holder.branch);
    branch.count += lines.length;
    branch.isChanged = true;
  }

  /** Descends to the leaves of a range, with one page request per level. */
  #leavesWithin(start: number, end: number): readonly LocatedBranch[] {
    let level: readonly LocatedBranch[] = [{ branch: this.tree.root, start: 0 }];
    for (let height = this.tree.root.height; height > 0; height -= 1) {
      if (!this.tree.open(level.map(({ branch }) => branch))) return [];
      level = level.flatMap((parent) => childrenWithin(parent, start, end));
    }
    return level;
  }
}

function childrenWithin(parent: LocatedBranch, start: number, end: number): LocatedBranch[] {
  const within: LocatedBranch[] = [];
  let childStart = parent.start;
  for (const branch of parent.branch.children ?? []) {
    if (childStart >= end) break;
    const childEnd = childStart + branch.count;
    if (Math.max(start, childStart) < Math.min(end, childEnd)) within.push({ branch, start: childStart });
    childStart = childEnd;
  }
  return within;
}

function newBranch(height: number, lines: Lines): Branch<Lines> {
  const content = height === 0 ? { members: lines } : { children: [newBranch(height - 1, lines)] };
  return { height, ref: undefined, count: lines.length, isChanged: true, ...content };
}
