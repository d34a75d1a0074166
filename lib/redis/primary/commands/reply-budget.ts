import { KIB, LIMITS, MIB } from '../../../base/limits.ts';
import type { Clock } from '../../../env/time/clock.ts';

const BYTES_PER_RECORD = KIB;
const RESERVE_BYTES = 128 * MIB;
/**
 * The primary keeps a write's reply on disk for a day, to answer retries. While disk space is low, it keeps
 * only replies up to this size. Otherwise an LPOP would free no space, because its stored reply would contain
 * the popped element.
 */
const LOW_SPACE_RECORD_BYTES_MAX = 128;

/**
 * The primary stores replies on disk, so that a retried request gets the same reply. This class limits the
 * space that they take, with a token bucket of `RESERVE_BYTES`. The bucket refills completely in the time
 * that a stored reply takes to expire.
 *
 * A reply is charged only for its bytes beyond `BYTES_PER_RECORD`. Smaller replies need no size budget,
 * because the store also limits the number of replies that it keeps.
 */
export class ReplyBudget {
  readonly #clock: Clock;
  #leftBytes = RESERVE_BYTES;
  #updatedMs: number;

  constructor(clock: Clock) {
    this.#clock = clock;
    this.#updatedMs = clock.monotonicMs();
  }

  /**
   * Asks for the disk space to store these replies, which are kept to answer retries. If there is enough,
   * deducts it from the budget and returns true. Otherwise deducts nothing and returns false.
   */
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
