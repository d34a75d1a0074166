/** The lines of a list or stream that are in pages, found by their places. Each method opens only the pages that it needs. */
import type { Bytes } from '../resp/reply.ts';
import type { Branch, PageTree } from './page-tree.ts';

type Lines = readonly Bytes[];

/** A branch with the place of its first line. */
interface Placed {
  readonly branch: Branch<Lines>;
  readonly start: number;
}

export class LineTree {
  readonly tree: PageTree<Lines>;

  /** The root of the tree has to be an index, which may be empty. */
  constructor(tree: PageTree<Lines>) {
    this.tree = tree;
  }

  get size(): number {
    return this.tree.root.count;
  }

  /** Returns the lines from `start` to before `end`, or none if a page is missing. */
  slice(start: number, end: number): Bytes[] {
    const leaves = this.#leavesWithin(start, end);
    const branches = leaves.map(({ branch }) => branch);
    // A command that looks at one leaf often comes back to it.
    if (branches.length === 1 && !this.tree.open(branches)) return [];
    const lines: Bytes[] = [];
    for (const leaf of this.tree.read(branches)) {
      for (const line of leaf) lines.push(line);
    }
    const firstPlace = leaves[0]?.start ?? 0;
    return lines.slice(Math.max(0, start - firstPlace), end - firstPlace);
  }

  /** Returns where the leaf with this line begins and ends, without reading that leaf. */
  leafAround(place: number): { readonly start: number; readonly end: number } {
    const [leaf] = this.#leavesWithin(place, place + 1);
    return {
      start: leaf?.start ?? place,
      end: leaf === undefined ? place + 1 : leaf.start + leaf.branch.count,
    };
  }

  /** Removes the lines from `start` to before `end`. A branch that goes as a whole is not read. */
  remove(start: number, end: number, branch = this.tree.root): void {
    if (Math.max(start, 0) >= Math.min(end, branch.count)) return;
    const isWhole = start <= 0 && end >= branch.count;
    if (isWhole && branch.members === undefined && branch.children === undefined) {
      // The primary sweeps the pages under an index that was never opened.
      if (branch.height === 0) branch.members = [];
      else branch.children = [];
    }
    if (!this.tree.open([branch])) return;
    const from = Math.max(start, 0);
    const removedCount = Math.min(end, branch.count) - from;
    if (branch.height === 0) branch.members = branch.members!.toSpliced(from, removedCount);
    for (const child of childrenOf({ branch, start: 0 })) {
      this.remove(start - child.start, end - child.start, child.branch);
    }
    branch.count -= removedCount;
    branch.isChanged = true;
  }

  /** Puts lines before the one at this place. At either end of the tree, they get a new leaf, so no leaf is read. */
  insert(place: number, lines: Lines, branch = this.tree.root): void {
    if (lines.length === 0 || !this.tree.open([branch])) return;
    const { height, members, children = [] } = branch;
    const holder = childrenOf({ branch, start: 0 }).find(
      (child) => place <= child.start + child.branch.count,
    );
    if (members !== undefined) {
      branch.members = [...members.slice(0, place), ...lines, ...members.slice(place)];
    } else if (holder === undefined || (height === 1 && (place === 0 || place === branch.count))) {
      const added = newBranch(height - 1, lines);
      branch.children = place === 0 ? [added, ...children] : [...children, added];
    } else this.insert(place - holder.start, lines, holder.branch);
    branch.count += lines.length;
    branch.isChanged = true;
  }

  /** Descends level by level, with one request to the source for each. */
  #leavesWithin(start: number, end: number): readonly Placed[] {
    let level: readonly Placed[] = [{ branch: this.tree.root, start: 0 }];
    for (let height = this.tree.root.height; height > 0; height -= 1) {
      if (!this.tree.open(level.map(({ branch }) => branch))) return [];
      level = level
        .flatMap(childrenOf)
        .filter((child) => Math.max(start, child.start) < Math.min(end, child.start + child.branch.count));
    }
    return level;
  }
}

function childrenOf({ branch: { children = [] }, start }: Placed): Placed[] {
  let end = start;
  return children.map((branch) => {
    end += branch.count;
    return { branch, start: end - branch.count };
  });
}

function newBranch(height: number, lines: Lines): Branch<Lines> {
  const content = height === 0 ? { members: lines } : { children: [newBranch(height - 1, lines)] };
  return { height, ref: undefined, count: lines.length, isChanged: true, ...content };
}
