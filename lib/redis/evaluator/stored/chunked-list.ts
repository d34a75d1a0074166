/** An array in chunks, so that an insert or a removal moves only the items of one chunk. */

/** A predicate for binary search: true for all items before some index, and false from that index on. */
export type IsBefore<Item> = (item: Item) => boolean;

/** A chunk's index, and an offset in that chunk. The offset may equal the chunk's length. */
type Position = readonly [index: number, offset: number];

const CHUNK_ITEMS_MAX = 512;

export class ChunkedList<Item> {
  /** No chunk is empty. */
  #chunks: Item[][];
  #size: number;

  constructor(items: readonly Item[] = []) {
    this.#chunks = chunksOf(items);
    this.#size = items.length;
  }

  get size(): number {
    return this.#size;
  }

  /** Returns the items from `start` to `end` (exclusive). Both indexes are clamped to the list. */
  slice(start = 0, end = this.#size): Item[] {
    const count = Math.min(end, this.#size) - Math.max(start, 0);
    const items: Item[] = [];
    if (count <= 0) return items;
    for (let [index, offset] = this.#find(Math.max(start, 0)); items.length < count; index += 1, offset = 0) {
      items.push(...this.#chunks[index]!.slice(offset, offset + count - items.length));
    }
    return items;
  }

  countBefore(isBefore: IsBefore<Item>): number {
    const [index, offset] = this.#find(isBefore);
    let count = offset;
    for (let each = 0; each < index; each += 1) count += this.#chunks[each]!.length;
    return count;
  }

  /** @param where an index, or a predicate for the items before it. */
  insert(where: number | IsBefore<Item>, items: readonly Item[]): void {
    const [index, offset] = this.#find(where);
    const chunk = this.#chunks[index];
    if (chunk !== undefined && chunk.length + items.length <= CHUNK_ITEMS_MAX) {
      chunk.splice(offset, 0, ...items);
    } else {
      const parts = chunksOf(chunk?.slice(0, offset).concat(items, chunk.slice(offset)) ?? items);
      this.#chunks = this.#chunks.slice(0, index).concat(parts, this.#chunks.slice(index + 1));
    }
    this.#size += items.length;
  }

  /** Removes `count` consecutive items, all of which must exist. */
  remove(where: number | IsBefore<Item>, count: number): void {
    let [index, offset] = this.#find(where);
    for (let leftCount = count; leftCount > 0; offset = 0) {
      const chunk = this.#chunks[index]!;
      leftCount -= chunk.splice(offset, leftCount).length;
      if (chunk.length === 0) this.#chunks.splice(index, 1);
      else index += 1;
    }
    this.#size -= count;
  }

  #find(where: number | IsBefore<Item>): Position {
    const chunks = this.#chunks;
    if (chunks.length === 0) return [0, 0];
    if (typeof where !== 'number') {
      const index = Math.max(0, countBefore(chunks, (chunk) => where(chunk[0]!)) - 1);
      return [index, countBefore(chunks[index]!, where)];
    }
    if (where < this.#size / 2) {
      let [index, offset] = [0, where];
      for (; offset >= chunks[index]!.length; index += 1) offset -= chunks[index]!.length;
      return [index, offset];
    }
    let [index, start] = [chunks.length - 1, this.#size - chunks.at(-1)!.length];
    for (; start > where; start -= chunks[index]!.length) index -= 1;
    return [index, where - start];
  }
}

/** Counts the leading items that satisfy the predicate, by binary search. */
export function countBefore<Item>(items: ArrayLike<Item>, isBefore: IsBefore<Item>): number {
  return search(0, items.length, (index) => isBefore(items[index]!));
}

/**
 * Binary search: returns the first index from `start` at which the predicate is false, or `end` if there is
 * none.
 */
export function search(start: number, end: number, isBefore: IsBefore<number>): number {
  let low = start;
  let high = end;
  while (low < high) {
    const middle = (low + high) >> 1;
    if (isBefore(middle)) low = middle + 1;
    else high = middle;
  }
  return low;
}

/** Splits items into half-full chunks, which leaves room for inserts. */
function chunksOf<Item>(items: readonly Item[]): Item[][] {
  const length = CHUNK_ITEMS_MAX / 2;
  return Array.from({ length: Math.ceil(items.length / length) }, (_, index) =>
    items.slice(index * length, (index + 1) * length),
  );
}
