import { KIB, LIMITS, MIB } from '../../base/limits.ts';
import type { Clock } from '../../env/time/clock.ts';

const BYTES_PER_RECORD = KIB;
const RESERVE_BYTES = 128 * MIB;
/** While the disk is low on space, a record holds no more than this. A pop would otherwise free nothing for a day. */
const LOW_SPACE_RECORD_BYTES_MAX = 128;

/**
 * Bounds the disk space of the replies in idempotency records. A node keeps a fixed number of records, so each may
 * have an average size. Larger replies draw on a reserve, which refills in the time for which a record is kept.
 */
export class ReplyBudget {
  readonly #clock: Clock;
  #leftBytes = RESERVE_BYTES;
  #updatedMs: number;

  constructor(clock: Clock) {
    this.#clock = clock;
    this.#updatedMs = clock.monotonicMs();
  }

  /** Returns false, and takes nothing, if there is no room for these replies. */
  take(texts: readonly string[], diskFreeBytes: number): boolean {
    const isLowOnSpace = diskFreeBytes < LIMITS.diskFreeBytesMin;
    if (isLowOnSpace && texts.some((text) => text.length > LOW_SPACE_RECORD_BYTES_MAX)) return false;
    const nowMs = this.#clock.monotonicMs();
    const refillBytes = (RESERVE_BYTES * (nowMs - this.#updatedMs)) / LIMITS.idempotencyMs;
    const excessBytes = texts.reduce((bytes, text) => bytes + Buffer.byteLength(text) - BYTES_PER_RECORD, 0);
    const leftBytes = Math.min(RESERVE_BYTES, this.#leftBytes + refillBytes) - excessBytes;
    if (leftBytes < 0) return false;
    this.#leftBytes = leftBytes;
    this.#updatedMs = nowMs;
    return true;
  }
}
