/**
 * Caches the log's most recent appends in memory, byte for byte as they are on disk. All replicas that are
 * nearly caught up are served from this one bounded cache instead of from the disk.
 *
 * The cache is one ring buffer. With a new buffer for each group, V8 would run a full garbage collection
 * after every 10 MB, which is ten times a second with large values.
 */
import { KIB } from '../../base/limits.ts';
import type { Segment } from './segment.ts';

interface TailGroup {
  readonly segment: Segment;
  readonly offset: number;
  readonly sizeBytes: number;
  /** Where the group starts. Its index in the ring is this number modulo `#bytesMax`. */
  readonly at: number;
}

const RING_BYTES_MIN = 64 * KIB;

export class WalTail {
  readonly #bytesMax: number;
  #ring: Buffer = Buffer.alloc(0);
  /** Where the next group will start, counted like `TailGroup.at`. */
  #head = 0;
  /** The cached groups in log order. Those before `#first` have been evicted. */
  #groups: TailGroup[] = [];
  #first = 0;
  #totalBytes = 0;

  constructor(bytesMax: number) {
    this.#bytesMax = bytesMax;
  }

  get totalBytes(): number {
    return this.#totalBytes;
  }

  /** Returns uninitialized space for encoding the next group, and evicts the bytes that were there. */
  allocate(sizeBytes: number): Buffer {
    if (sizeBytes > this.#bytesMax) return Buffer.allocUnsafe(sizeBytes);
    const bytesToEnd = this.#bytesMax - (this.#head % this.#bytesMax);
    // A group is never split. If it does not fit before the end of the ring, it starts at the beginning.
    if (sizeBytes > bytesToEnd) this.#head += bytesToEnd;
    this.#dropBefore(this.#head + sizeBytes - this.#bytesMax);
    const start = this.#head % this.#bytesMax;
    this.#grow(start + sizeBytes);
    return this.#ring.subarray(start, start + sizeBytes);
  }

  /** Shows readers the bytes from the last `allocate`. They must already be durable. */
  add(segment: Segment, offset: number, sizeBytes: number): void {
    // Drop the older groups too, because their readers will have to read this one from the file anyway.
    if (sizeBytes > this.#bytesMax) return this.#dropBefore(Infinity);
    this.#groups.push({ segment, offset, sizeBytes, at: this.#head });
    this.#head += sizeBytes;
    this.#totalBytes += sizeBytes;
  }

  /**
   * Returns the rest of the group that contains `offset`, or undefined if it is not cached. The next
   * `allocate` may overwrite the bytes, so the caller must copy them before it awaits anything.
   */
  at(segment: Segment, offset: number): Buffer | undefined {
    let high = this.#groups.length - 1;
    // A reader that keeps up asks for the newest group, and needs no search.
    const newest = this.#groups.at(-1);
    let low = newest?.segment === segment && offset >= newest.offset ? high : this.#first;
    while (low <= high) {
      const middle = (low + high) >> 1;
      const group = this.#groups[middle]!;
      if (group.segment !== segment) {
        if (group.segment.firstLsn < segment.firstLsn) low = middle + 1;
        else high = middle - 1;
      } else if (offset < group.offset) {
        high = middle - 1;
      } else if (offset >= group.offset + group.sizeBytes) {
        low = middle + 1;
      } else {
        const start = group.at % this.#bytesMax;
        return this.#ring.subarray(start + offset - group.offset, start + group.sizeBytes);
      }
    }
    return undefined;
  }

  /** Grows the ring on demand, so that a node with few writes uses little memory. */
  #grow(sizeBytes: number): void {
    if (sizeBytes <= this.#ring.length) return;
    const larger = Buffer.allocUnsafeSlow(
      Math.min(this.#bytesMax, Math.max(sizeBytes, 2 * this.#ring.length, RING_BYTES_MIN)),
    );
    this.#ring.copy(larger);
    this.#ring = larger;
  }

  #dropBefore(at: number): void {
    while (this.#first < this.#groups.length && this.#groups[this.#first]!.at < at) {
      this.#totalBytes -= this.#groups[this.#first]!.sizeBytes;
      this.#first += 1;
    }
    if (this.#first > 1024 || this.#first === this.#groups.length) {
      this.#groups = this.#groups.slice(this.#first);
      this.#first = 0;
    }
  }
}
