/**
 * A list or a stream, as commands see it: lines in order, found by their places.
 *
 *     front        middle               back
 *     in the head  in a tree of pages   in the head
 *
 * Most pushes and pops change only the head. An end that outgrows a leaf *spills* into the middle, and an end that has
 * run out takes the next leaf. So the work at an end does not depend on the length.
 *
 * The lines of a stream's consumer groups stand in front of its entries, and have negative places. The ledger counts
 * them, so it has to follow each change there.
 */
import { KIB } from '../../base/limits.ts';
import type { SequenceType } from '../../protocol/collection-mark.ts';
import type { Bytes } from '../resp/reply.ts';
import { ChunkedList } from './chunked-list.ts';
import { type Ledger, countGroupLines } from './group-format.ts';
import { type FittedRange, LineTree } from './line-tree.ts';
import { decodeIndex } from './page-refs.ts';
import { type ChangedQueue, pageSizeOf } from './page-size.ts';
import { type PageSource, PageTree, decodingOf } from './page-tree.ts';
import {
  EMPTY_HEAD,
  decodeSequenceHead,
  decodeSequenceLeaf,
  encodeSequenceHead,
  encodeSequenceLeaf,
  sizeOfLines,
} from './sequence-format.ts';
import { type Line, TreeWriter, type WrittenCollection, entriesMaxFor } from './tree-writer.ts';

/** Each write logs the whole head, so its ends and its index are this much smaller than the pages of other types. */
const HEAD_SHARE = 1 / 4;
const HEAD_ENTRIES_MIN = 2;
const QUEUE_PAGE_BYTES_MIN = 5 * KIB;
/** A line takes about this much memory on top of its bytes. */
const LINE_BYTES = 32;

export class Sequence {
  readonly type: SequenceType;
  /** The highest id that a stream has ever had. A list has none, and neither has a stream that does not exist. */
  lastId: Bytes | undefined;
  ledger: Ledger | undefined;
  /** About how much more memory the lines take than when they were read. Lines that leave the middle still count. */
  addedBytes = 0;
  readonly #key: Bytes;
  readonly #middle: LineTree;
  #front: ChunkedList<Bytes>;
  #back: ChunkedList<Bytes>;
  #serial: number;

  /**
   * @param stored the value of the key, or undefined for a new sequence.
   * @throws ReplyError if the stored value is damaged. So do the methods, for a page.
   */
  constructor(key: Bytes, type: SequenceType, stored: Bytes | undefined, source: PageSource) {
    this.type = type;
    this.#key = key;
    const head = stored === undefined ? EMPTY_HEAD : this.decoding(() => decodeSequenceHead(type, stored));
    const decodeLeaf = (value: Bytes): readonly Bytes[] => decodeSequenceLeaf(type, value);
    const parts = { key, type, source, decodeLeaf, decodeIndex };
    this.#middle = new LineTree(new PageTree(parts, head.index ?? { height: 1, refs: [] }));
    this.#front = new ChunkedList(head.front);
    this.#back = new ChunkedList(head.back);
    this.#serial = head.serial;
    this.lastId = head.lastId;
    this.ledger = head.ledger;
  }

  get size(): number {
    return this.#front.size + this.#middle.size + this.#back.size - this.groupLineCount;
  }

  get groupLineCount(): number {
    return this.ledger === undefined ? 0 : countGroupLines(this.ledger.groups);
  }

  /** Turns the SyntaxError of a damaged line into the ReplyError that names the key. */
  decoding<Result>(decode: () => Result): Result {
    return decodingOf(this.#key, this.type, decode);
  }

  /** Returns the lines from one place to before another. It leaves out those of a missing page, which voids the evaluation. */
  slice(startPlace: number, endPlace: number): Bytes[] {
    const [start, end] = [this.groupLineCount + startPlace, this.groupLineCount + endPlace];
    const middleStart = this.#front.size;
    const backStart = middleStart + this.#middle.size;
    return this.#front
      .slice(start, end)
      .concat(
        this.#middle.slice(start - middleStart, end - middleStart),
        this.#back.slice(start - backStart, end - backStart),
      );
  }

  /** Shortens a range of lines until the pages that hold them have at most `bytesMax`. */
  fit(startPlace: number, endPlace: number, bytesMax: number): FittedRange {
    const middleStart = this.#front.size - this.groupLineCount;
    const { end, bytes } = this.#middle.fit(startPlace - middleStart, endPlace - middleStart, bytesMax);
    return { end: middleStart + end, bytes };
  }

  /** Returns the start of the end or leaf with this place, or undefined without pages. A removal up to there reads no leaf. */
  boundaryBefore(place: number): number | undefined {
    const middleStart = this.#front.size - this.groupLineCount;
    if (this.#middle.size === 0) return undefined;
    if (place < middleStart) return 0;
    if (place >= middleStart + this.#middle.size) return place;
    return Math.max(0, middleStart + this.#middle.leafAround(place - middleStart).start);
  }

  /** Puts lines before the one at this place, or at the end if the place is `size`. */
  insert(ownPlace: number, lines: readonly Bytes[]): void {
    const place = this.groupLineCount + ownPlace;
    const middleStart = this.#front.size;
    const backStart = middleStart + this.#middle.size;
    this.addedBytes += memoryOf(lines);
    if (place >= backStart && place > 0) this.#back.insert(place - backStart, lines);
    else if (place <= middleStart) this.#front.insert(place, lines);
    else this.#middle.insert(place - middleStart, lines);
  }

  /** Removes the lines from one place to before another. */
  remove(startPlace: number, endPlace: number): void {
    if (startPlace >= endPlace) return;
    const [start, end] = [this.groupLineCount + startPlace, this.groupLineCount + endPlace];
    const middle = this.#middle;
    const middleStart = this.#front.size;
    const backStart = middleStart + middle.size;
    const [reachesFront, reachesBack] = [startPlace <= 0 && start <= middleStart, endPlace >= this.size];
    this.#removeFromEnd(this.#front, start, end);
    this.#removeFromEnd(this.#back, start - backStart, end - backStart);
    let from = Math.max(0, start - middleStart);
    let before = Math.min(middle.size, end - middleStart);
    if (from >= before) return;
    // The rest of a leaf that is cut at an end of the sequence moves into the head, where the next pops find it.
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
   * Returns the stored form. The sequence is of no further use afterwards.
   * @param pageBytesMax the size of a leaf of the other types.
   * @param mayBeginPaging false if a sequence without pages has to stay one value.
   */
  write(pageBytesMax: number, mayBeginPaging: boolean, queue?: ChangedQueue): WrittenCollection {
    // An approximate trim removes the same entries as in Redis only while a stream has no pages.
    const bytesMin = this.type === 'stream' && this.#middle.size === 0 ? pageBytesMax : QUEUE_PAGE_BYTES_MIN;
    const { bytes: pageBytes, fillMin } = pageSizeOf(this.#middle.tree.root, queue, [bytesMin, pageBytesMax]);
    const endBytes = Math.ceil(pageBytes * HEAD_SHARE);
    const [front, back] = this.#ends();
    const isSmall = (): boolean => sizeOfLines(front) + sizeOfLines(back) <= 2 * endBytes;
    if (this.#middle.size > 0 || (mayBeginPaging && !isSmall())) this.#spill(front, back, endBytes);
    const writer = new TreeWriter(this.#middle.tree, {
      // Smaller ends leave room for the line that has made one spill.
      leafBytes: Math.min(2 * endBytes, Math.ceil(pageBytesMax * HEAD_SHARE)),
      entriesMax: entriesMaxFor(pageBytes),
      headEntriesMax: Math.max(HEAD_ENTRIES_MIN, entriesMaxFor(pageBytesMax) * HEAD_SHARE),
      fillMin,
      linesOf: (lines) => lines.map(lineOf),
      encodeLeaf: (lines) => encodeSequenceLeaf(this.type, lines, (this.#serial += 1) - 1),
    });
    const index = writer.writeIndex();
    const content = index.refs.length > 0 ? { index, front, back } : { back: [...front, ...back] };
    const head = {
      ...EMPTY_HEAD,
      ...content,
      serial: this.#serial,
      lastId: this.lastId,
      ledger: this.ledger,
    };
    return writer.finish(encodeSequenceHead(this.type, head));
  }

  /** Without pages, the lines of groups count to the front, so that they stay in the head when the entries spill. */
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
   * Moves the lines of an end that has outgrown a leaf into the middle. The first or last line of the sequence stays in
   * the head unless it is large, so that the moved lines fill one leaf, and not a leaf and a bit.
   */
  #spill(front: Bytes[], back: Bytes[], leafBytes: number): void {
    const keptCount = (outermost: Bytes): number => (outermost.length < leafBytes / 2 ? 1 : 0);
    if (sizeOfLines(front) > leafBytes) {
      // Each delivery changes the line of its consumer, and those lines come first.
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
