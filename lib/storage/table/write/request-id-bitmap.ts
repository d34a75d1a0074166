import { REQUEST_ID_BYTES } from '../../../protocol/operation-codec.ts';

/**
 * A compact set of request ids, like a Bloom filter with one hash. The bitmap never misses an id that was
 * added, but it may also report other ids.
 */
export class RequestIdBitmap {
  readonly #bits: Uint8Array;
  /**
   * Whether any added id is random (see `endsInCount`). If none is, a lookup of a random id need not read the
   * bits, which are rarely in the CPU cache.
   */
  #hasRandomIds = false;

  /** @param sizeBytes a power of two, at most 2 MiB. */
  constructor(sizeBytes: number) {
    this.#bits = new Uint8Array(sizeBytes);
  }

  /** Adds the request id that starts at `bytes[start]`. */
  add(bytes: Buffer, start: number): void {
    const hash = shortHashOfId(bytes, start);
    this.#bits[this.#byteOf(hash)]! |= 1 << (hash & 7);
    this.#hasRandomIds ||= !endsInCount(bytes, start);
  }

  mayHave(requestId: Buffer): boolean {
    if (!this.#hasRandomIds && !endsInCount(requestId, 0)) return false;
    const hash = shortHashOfId(requestId, 0);
    return (this.#bits[this.#byteOf(hash)]! & (1 << (hash & 7))) !== 0;
  }

  clear(): void {
    this.#bits.fill(0);
    this.#hasRandomIds = false;
  }

  #byteOf(hash: number): number {
    return (hash >> 3) & (this.#bits.length - 1);
  }
}

/**
 * Reduces a request id to 24 bits. An id begins with a hash, but the ids of one client may differ only in the
 * number at their end. So the result combines the first three bytes with the last three.
 */
function shortHashOfId(bytes: Buffer, start: number): number {
  return threeBytesAt(bytes, start) ^ threeBytesAt(bytes, start + REQUEST_ID_BYTES - 3);
}

/** Returns whether the id's last six bytes hold a number below 2³². Those of a random id rarely do. */
function endsInCount(bytes: Buffer, start: number): boolean {
  return bytes[start + REQUEST_ID_BYTES - 6] === 0 && bytes[start + REQUEST_ID_BYTES - 5] === 0;
}

function threeBytesAt(bytes: Buffer, start: number): number {
  return (bytes[start]! << 16) | (bytes[start + 1]! << 8) | bytes[start + 2]!;
}
