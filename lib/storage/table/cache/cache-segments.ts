/**
 * The row cache's memory: segments of equal size, which are allocated as needed and given back one by one.
 *
 * New entries are appended to the newest segment. A removed entry stays in its place as *garbage*. To reclaim that,
 * the cache *cleans* a segment: it moves or removes each entry in turn, and the segment is freed after the last.
 */
import { MIB } from '../../../base/limits.ts';
import type { CacheEntry, EntryMemory } from './cache-entry.ts';

/** A reference is 1 plus the segment's id and the offset in it, in 32 bits. That allows 16 GiB. */
const OFFSET_BITS = 20;
const SEGMENT_WORDS_MAX = 2 ** OFFSET_BITS;
const SEGMENT_COUNT_MIN = 16;
/** A resizable buffer takes whole pages from the system, which is not worth it for a smaller one. */
const RESIZABLE_BYTES_MIN = 1 * MIB;
const CACHE_LINE_WORDS = 16;
const TOUCHED_LINES = 4;

interface Segment extends EntryMemory {
  readonly id: number;
  usedWords: number;
  cleanedWords: number;
  garbageWords: number;
}

export class CacheSegments {
  readonly segmentWords: number;
  readonly #byId: Segment[] = [];
  /** The oldest comes first. */
  readonly #used: Segment[] = [];
  /** Only the last one still has its memory, which spares a busy cache the page faults. */
  readonly #freed: Segment[] = [];
  #beingCleaned: Segment | undefined;
  #garbageWords = 0;

  constructor(cacheBytes: number) {
    this.segmentWords = Math.min(Math.floor(cacheBytes / SEGMENT_COUNT_MIN / 4), SEGMENT_WORDS_MAX);
  }

  /** The words that entries have taken, including garbage. */
  get usedWords(): number {
    const newest = this.#used.at(-1);
    return newest === undefined ? 0 : (this.#used.length - 1) * this.segmentWords + newest.usedWords;
  }

  get garbageWords(): number {
    return this.#garbageWords;
  }

  open(entry: CacheEntry, reference: number): void {
    entry.goTo(this.#segmentOf(reference), (reference - 1) & (SEGMENT_WORDS_MAX - 1), reference);
  }

  /** Reads the first cache lines of an entry, whose size is not known yet. */
  touch(reference: number): number {
    const { words } = this.#segmentOf(reference);
    const offset = (reference - 1) & (SEGMENT_WORDS_MAX - 1);
    const end = Math.min(offset + TOUCHED_LINES * CACHE_LINE_WORDS, this.segmentWords);
    let seen = 0;
    for (let word = offset; word < end; word += CACHE_LINE_WORDS) seen ^= words[word]!;
    return seen;
  }

  /** Moves `entry` to `size` new words. Returns false if that would take more than `bytesMax` of segments. */
  allocate(entry: CacheEntry, size: number, bytesMax: number): boolean {
    let segment = this.#used.at(-1);
    if (segment === undefined || segment.usedWords + size > this.segmentWords) {
      if (4 * (this.#used.length + 1) * this.segmentWords > bytesMax) return false;
      segment = this.#beginSegment();
    }
    this.open(entry, referenceOf(segment, segment.usedWords));
    segment.usedWords += size;
    return true;
  }

  addGarbage({ reference, size }: CacheEntry): void {
    this.#segmentOf(reference).garbageWords += size;
    this.#garbageWords += size;
  }

  /**
   * Moves `entry` to the next one to clean, or returns false if there is none. The caller must have moved or removed
   * the previous one.
   * @param choice says with which segment to go on after the current one.
   */
  nextToClean(entry: CacheEntry, choice: 'oldest' | 'emptiest'): boolean {
    if (
      this.#beingCleaned !== undefined &&
      this.#beingCleaned.cleanedWords === this.#beingCleaned.usedWords
    ) {
      this.#free(this.#beingCleaned);
      this.#beingCleaned = undefined;
    }
    if (this.#beingCleaned === undefined && this.#used.length < 2) return false;
    const segment = (this.#beingCleaned ??= choice === 'oldest' ? this.#used[0]! : this.#emptiest());
    this.open(entry, referenceOf(segment, segment.cleanedWords));
    segment.cleanedWords += entry.size;
    return true;
  }

  #segmentOf(reference: number): Segment {
    return this.#byId[(reference - 1) >>> OFFSET_BITS]!;
  }

  #emptiest(): Segment {
    return this.#used
      .slice(0, -1)
      .reduce((best, segment) => (segment.garbageWords > best.garbageWords ? segment : best));
  }

  #beginSegment(): Segment {
    const freed = this.#freed.pop();
    const id = freed?.id ?? this.#byId.length;
    const { bytes, words } = freed?.words.length ? freed : newMemory(this.segmentWords);
    const segment = { id, bytes, words, usedWords: 0, cleanedWords: 0, garbageWords: 0 };
    this.#byId[id] = segment;
    this.#used.push(segment);
    return segment;
  }

  #free(segment: Segment): void {
    this.#used.splice(this.#used.indexOf(segment), 1);
    this.#garbageWords -= segment.garbageWords;
    // This returns the memory at once. The garbage collector may take long, and `malloc` may keep it for good.
    const spare = this.#freed.at(-1)?.words.buffer as ArrayBuffer | undefined;
    if (spare?.resizable === true) spare.resize(0);
    this.#freed.push(segment);
  }
}

function referenceOf({ id }: Segment, offset: number): number {
  return 1 + id * SEGMENT_WORDS_MAX + offset;
}

function newMemory(wordCount: number): EntryMemory {
  const length = 4 * wordCount;
  const buffer = new ArrayBuffer(length, length < RESIZABLE_BYTES_MIN ? {} : { maxByteLength: length });
  // Views without a length of their own are the faster ones on a resizable buffer.
  return { bytes: Buffer.from(buffer), words: new Uint32Array(buffer) };
}
