/**
 * The row cache's memory: segments of equal size, which are taken and freed one by one.
 *
 * New entries are appended to the newest segment. A removed entry stays in its place as *garbage*. To reclaim that,
 * the cache *cleans* a segment: it moves or removes each entry in turn, and the segment is freed after the last.
 *
 * Segments lie in *slabs* of 32 MiB. `malloc` maps so large a block by itself, and so returns it to the system once it
 * is collected. New segments take the lowest free id, so the later slabs drain when the table shrinks.
 * Resizable buffers would return memory sooner, but are slower to access.
 */
import type { CacheEntry, EntryMemory } from './cache-entry.ts';

/** A reference is 1 plus the segment's id and the offset in it, in 32 bits. That allows 16 GiB. */
const OFFSET_BITS = 20;
const SEGMENT_WORDS_MAX = 2 ** OFFSET_BITS;
const SEGMENT_COUNT_MIN = 16;
const SLAB_SEGMENTS = 8;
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
  readonly #byId: (Segment | undefined)[] = [];
  /** The oldest comes first. */
  readonly #used: Segment[] = [];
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
    const freeId = this.#byId.indexOf(undefined);
    const id = freeId === -1 ? this.#byId.length : freeId;
    const length = 4 * this.segmentWords;
    const place = id % SLAB_SEGMENTS;
    // Only its segments hold a slab, so it is collected after the last.
    const neighbour = this.#byId
      .slice(id - place, id - place + SLAB_SEGMENTS)
      .find((each) => each !== undefined);
    const slab = neighbour?.words.buffer ?? new ArrayBuffer(SLAB_SEGMENTS * length);
    const bytes = Buffer.from(slab, place * length, length);
    const words = new Uint32Array(slab, place * length, this.segmentWords);
    const segment = { id, bytes, words, usedWords: 0, cleanedWords: 0, garbageWords: 0 };
    this.#byId[id] = segment;
    this.#used.push(segment);
    return segment;
  }

  #free(segment: Segment): void {
    this.#used.splice(this.#used.indexOf(segment), 1);
    this.#garbageWords -= segment.garbageWords;
    this.#byId[segment.id] = undefined;
  }
}

function referenceOf({ id }: Segment, offset: number): number {
  return 1 + id * SEGMENT_WORDS_MAX + offset;
}
