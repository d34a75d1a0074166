/**
 * A list or stream: a sequence of elements that are accessed by index. Each element is one line of JSON.
 *
 *     front          middle                back
 *     in the root    in a tree of pages    in the root
 *
 * The root is the value under the collection's own key, and most pushes and pops change nothing else. When an
 * end grows too large, it *spills* into the middle. When an end runs empty, it is refilled from the next
 * leaf. So the cost of a push or pop does not depend on the length.
 *
 * A stream's consumers and pending entries are stored before its entries, at negative indexes. Callers that
 * add or remove them must update their counts in the stream's metadata.
 */
import { KIB } from '../../../base/limits.ts';
import type { SequenceType } from '../../../protocol/collection-mark.ts';
import type { Bytes } from '../resp/reply.ts';
import { ChunkedList } from './chunked-list.ts';
import { type StreamMetadata, countGroupLines } from './group-format.ts';
import { type FittedRange, LineTree } from './line-tree.ts';
import { decodeIndex } from './page-refs.ts';
import { type ChangedQueue, pageSizeOf } from './page-size.ts';
import { type PageSource, PageTree, decodingOf } from './page-tree.ts';
import {
  EMPTY_ROOT,
  decodeSequenceLeaf,
  decodeSequenceRoot,
  encodeSequenceLeaf,
  encodeSequenceRoot,
  sizeOfLines,
} from './sequence-format.ts';
import { type Line, TreeWriter, type WrittenCollection, entriesMaxFor } from './tree-writer.ts';

/** The share of a page's size for each end and for the root's index. Every write logs the whole root. */
const ROOT_SHARE = 1 / 4;
const ROOT_ENTRIES_MIN = 2;
const QUEUE_PAGE_BYTES_MIN = 5 * KIB;
/** The estimated memory overhead per element, in addition to its bytes. */
const LINE_BYTES = 32;

export class Sequence {
  readonly type: SequenceType;
  /**
   * The highest id that the stream has ever had. It is undefined for a list, and for a stream that does not
   * exist.
   */
  lastId: Bytes | undefined;
  metadata: StreamMetadata | undefined;
  /** The estimated growth in memory since the sequence was read. Removals from the middle are ignored. */
  addedBytes = 0;
  readonly #key: Bytes;
  readonly #middle: LineTree;
  #front: ChunkedList<Bytes>;
  #back: ChunkedList<Bytes>;
  #serial: number;

  /**
   * @param stored the value of the key, or undefined for a new list or stream.
   * @throws ReplyError if the value is corrupt. The methods throw the same error for a corrupt page.
   */
  constructor(key: Bytes, type: SequenceType, stored: Bytes | undefined, source: PageSource) {
    this.type = type;
    this.#key = key;
    const root = stored === undefined ? EMPTY_ROOT : this.decoding(() => decodeSequenceRoot(type, stored));
    const decodeLeaf = (value: Bytes): readonly Bytes[] => decodeSequenceLeaf(type, value);
    const parts = { key, type, source, decodeLeaf, decodeIndex };
    this.#middle = new LineTree(new PageTree(parts, root.index ?? { height: 1, refs: [] }));
    this.#front = new ChunkedList(root.front);
    this.#back = new ChunkedList(root.back);
    this.#serial = root.serial;
    this.lastId = root.lastId;
    this.metadata = root.metadata;
  }

  get size(): number {
    return this.#front.size + this.#middle.size + this.#back.size - this.groupLineCount;
  }

  get groupLineCount(): number {
    return this.metadata === undefined ? 0 : countGroupLines(this.metadata.groups);
  }

  /**
   * Runs `decode`, and converts the SyntaxError for a corrupt element into an error reply that names the key.
   */
  decoding<Result>(decode: () => Result): Result {
    return decodingOf(this.#key, this.type, decode);
  }

  /** Returns the lines of a range, whose end is exclusive. Some are omitted if a page is missing. */
  slice(startIndex: number, endIndex: number): Bytes[] {
    const [start, end] = [this.groupLineCount + startIndex, this.groupLineCount + endIndex];
    const middleStart = this.#front.size;
    const backStart = middleStart + this.#middle.size;
    return this.#front
      .slice(start, end)
      .concat(
        this.#middle.slice(start - middleStart, end - middleStart),
        this.#back.slice(start - backStart, end - backStart),
      );
  }

  /** Shortens a range of elements until the pages that contain them total at most `bytesMax`. */
  fit(startIndex: number, endIndex: number, bytesMax: number): FittedRange {
    const middleStart = this.#front.size - this.groupLineCount;
    const { end, bytes } = this.#middle.fit(startIndex - middleStart, endIndex - middleStart, bytesMax);
    return { end: middleStart + end, bytes };
  }

  /**
   * Rounds an element's index down to a page boundary, so that a trim up to that index can drop whole leaf
   * pages without reading them. Returns undefined if the sequence has no pages.
   */
  boundaryBefore(index: number): number | undefined {
    const middleStart = this.#front.size - this.groupLineCount;
    if (this.#middle.size === 0) return undefined;
    if (index < middleStart) return 0;
    if (index >= middleStart + this.#middle.size) return index;
    return Math.max(0, middleStart + this.#middle.leafAround(index - middleStart).start);
  }

  /** Inserts encoded elements at an index. The index `size` appends them. */
  insert(ownIndex: number, lines: readonly Bytes[]): void {
    const index = this.groupLineCount + ownIndex;
    const middleStart = this.#front.size;
    const backStart = middleStart + this.#middle.size;
    this.addedBytes += memoryOf(lines);
    if (index >= backStart && index > 0) this.#back.insert(index - backStart, lines);
    else if (index <= middleStart) this.#front.insert(index, lines);
    else this.#middle.insert(index - middleStart, lines);
  }

  /** Removes the elements in an index range, whose end is exclusive. */
  remove(startIndex: number, endIndex: number): void {
    if (startIndex >= endIndex) return;
    const [start, end] = [this.groupLineCount + startIndex, this.groupLineCount + endIndex];
    const middle = this.#middle;
    const middleStart = this.#front.size;
    const backStart = middleStart + middle.size;
    const [reachesFront, reachesBack] = [startIndex <= 0 && start <= middleStart, endIndex >= this.size];
    this.#removeFromEnd(this.#front, start, end);
    this.#removeFromEnd(this.#back, start - backStart, end - backStart);
    let from = Math.max(0, start - middleStart);
    let before = Math.min(middle.size, end - middleStart);
    if (from >= before) return;
    // Refill the end with the rest of a partly removed leaf, so that the next pops need no page.
    if (reachesFront) {
      const leafEnd = middle.leafAround(before - 1).end;
      this.#front = new ChunkedList(this.#front.slice().concat(middle.slice(before, leafEnd)));
      before = leafEnd;
    } else if (reachesBack) {
      const leafStart = middle.leafAround(from).start;
      this.#back = new ChunkedList(middle.slice(leafStart, from));
      from = leafStart;
    }
    middle.remove(from, before);
  }

  /**
   * Encodes the sequence for storage. This object must not be used afterwards.
   * @param pageBytesMax the page size limit for all types. A sequence's leaves get `ROOT_SHARE` of it.
   * @param mayBeginPaging if false, a sequence without pages stays one value, however large it is.
   */
  write(pageBytesMax: number, mayBeginPaging: boolean, queue?: ChangedQueue): WrittenCollection {
    // Page a stream as late as possible: until then, `XTRIM ~` removes blocks of 100 entries, as Redis does.
    const bytesMin = this.type === 'stream' && this.#middle.size === 0 ? pageBytesMax : QUEUE_PAGE_BYTES_MIN;
    const { bytes: pageBytes, fillMin } = pageSizeOf(this.#middle.tree.root, queue, [bytesMin, pageBytesMax]);
    const endBytes = Math.ceil(pageBytes * ROOT_SHARE);
    const [front, back] = this.#ends();
    const isSmall = (): boolean => sizeOfLines(front) + sizeOfLines(back) <= 2 * endBytes;
    if (this.#middle.size > 0 || (mayBeginPaging && !isSmall())) this.#spill(front, back, endBytes);
    const writer = new TreeWriter(this.#middle.tree, {
      // An end spills once it exceeds `endBytes`, so its leaf must be larger than that.
      leafBytes: Math.min(2 * endBytes, Math.ceil(pageBytesMax * ROOT_SHARE)),
      entriesMax: entriesMaxFor(pageBytes),
      rootEntriesMax: Math.max(ROOT_ENTRIES_MIN, entriesMaxFor(pageBytesMax) * ROOT_SHARE),
      fillMin,
      linesOf: (lines) => lines.map(lineOf),
      encodeLeaf: (lines) => encodeSequenceLeaf(this.type, lines, (this.#serial += 1) - 1),
    });
    const index = writer.writeIndex();
    const content = index.refs.length > 0 ? { index, front, back } : { back: [...front, ...back] };
    const root = {
      ...EMPTY_ROOT,
      ...content,
      serial: this.#serial,
      lastId: this.lastId,
      metadata: this.metadata,
    };
    return writer.finish(encodeSequenceRoot(this.type, root));
  }

  /**
   * Returns both ends, with an unpaged stream's group lines moved to the front. From the back, XADD would
   * soon spill them into a page, which every XREADGROUP would have to rewrite.
   */
  #ends(): [front: Bytes[], back: Bytes[]] {
    const [front, back] = [this.#front.slice(), this.#back.slice()];
    const movedCount = this.#middle.size === 0 ? this.groupLineCount - front.length : 0;
    return [front.concat(back.splice(0, Math.max(0, movedCount))), back];
  }

  #removeFromEnd(lines: ChunkedList<Bytes>, start: number, end: number): void {
    const removed = lines.slice(start, end);
    if (removed.length === 0) return;
    this.addedBytes -= memoryOf(removed);
    lines.remove(Math.max(0, start), removed.length);
  }

  /**
   * Moves each end that exceeds `leafBytes` into the middle. The outermost element stays, unless it takes
   * half a leaf. The others then usually fit one leaf, as they did before the latest push.
   */
  #spill(front: Bytes[], back: Bytes[], leafBytes: number): void {
    const keptCount = (outermost: Bytes): number => (outermost.length < leafBytes / 2 ? 1 : 0);
    if (sizeOfLines(front) > leafBytes) {
      // Group lines change with each delivery, so keep up to half a leaf of them in the root.
      let bytes = 0;
      const fittingCount = front.findIndex((line) => (bytes += line.length) > leafBytes / 2);
      const groupCount = Math.min(this.groupLineCount, fittingCount);
      this.#middle.insert(0, front.splice(Math.max(keptCount(front[0]!), groupCount)));
    }
    if (sizeOfLines(back) > leafBytes) {
      this.#middle.insert(this.#middle.size, back.splice(0, back.length - keptCount(back.at(-1)!)));
    }
  }
}

function memoryOf(lines: readonly Bytes[]): number {
  return sizeOfLines(lines) + LINE_BYTES * lines.length;
}

function lineOf(text: Bytes): Line {
  return { text, firstChecksum: 0, count: 1, bytes: sizeOfLines([text]), minScore: 0, maxScore: 0 };
}
