/**
 * The newest write groups in memory, as they stand in their segment: a cache of file bytes that
 * serves every follower at the tail without a read. Bounded in bytes, all followers together.
 *
 * Groups are made in one ring that is used over and over. A buffer for each would be simpler, but V8
 * collects its whole heap for every ten megabytes of those: with large values, ten times a second.
 */
import { KIB } from '../../base/limits.ts';
import type { Segment } from './segment.ts';

interface TailGroup {
  readonly segment: Segment;
  readonly offset: number;
  readonly sizeBytes: number;
  /** Where it begins in the ring, counted in bytes since the first group ever. */
  readonly at: number;
}

const RING_BYTES_MIN = 64 * KIB;

export class WalTail {
  readonly #bytesMax: number;
  /** As large as the first round through it has needed so far. */
  #ring: Buffer = Buffer.alloc(0);
  /** Where the next group begins; only rises. */
  #head = 0;
  /** In log order; `#first` counts those that were let go, so that this stays a queue. */
  #groups: TailGroup[] = [];
  #first = 0;
  #totalBytes = 0;

  constructor(bytesMax: number) {
    this.#bytesMax = bytesMax;
  }

  get totalBytes(): number {
    return this.#totalBytes;
  }

  /** Memory in which to encode the next group; it is not cleared. Groups that stood there are dropped. */
  allocate(sizeBytes: number): Buffer {
    if (sizeBytes > this.#bytesMax) return Buffer.allocUnsafe(sizeBytes);
    const bytesToEnd = this.#bytesMax - (this.#head % this.#bytesMax);
    // A group is never split: where it doesn't fit before the end of the ring, it goes to the beginning.
    if (sizeBytes > bytesToEnd) this.#head += bytesToEnd;
    this.#dropBefore(this.#head + sizeBytes - this.#bytesMax);
    const start = this.#head % this.#bytesMax;
    this.#grow(start + sizeBytes);
    return this.#ring.subarray(start, start + sizeBytes);
  }

  /** To be called when the bytes from the last `allocate` are durable: from then on `at` finds them. */
  add(segment: Segment, offset: number, sizeBytes: number): void {
    // What came before it would serve nobody who has to pass it.
    if (sizeBytes > this.#bytesMax) return this.#dropBefore(Infinity);
    this.#groups.push({ segment, offset, sizeBytes, at: this.#head });
    this.#head += sizeBytes;
    this.#totalBytes += sizeBytes;
  }

  /**
   * The group's bytes from `offset` of `segment` on, or undefined where memory doesn't reach back. They may
   * be overwritten at the next `allocate`: whoever keeps them copies them before it waits for anything.
   */
  at(segment: Segment, offset: number): Buffer | undefined {
    let low = this.#first;
    let high = this.#groups.length - 1;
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

  /** A node that writes little needs little. */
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
