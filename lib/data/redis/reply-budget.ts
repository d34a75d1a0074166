import { KIB, LIMITS, MIB } from '../../base/limits.ts';
import type { Clock } from '../../env/time/clock.ts';

const BYTES_PER_RECORD = KIB;
const RESERVE_BYTES = 128 * MIB;
/**
 * The largest reply that an idempotency record may hold while disk space is low. Without this limit, a pop
 * would free no space, because the record would keep the popped element for a day.
 */
const LOW_SPACE_RECORD_BYTES_MAX = 128;

/**
 * The primary stores replies on disk, so that a retried request gets the same reply. This class limits the
 * space that they take.
 *
 * The number of stored replies is limited elsewhere, so each may use `BYTES_PER_RECORD` bytes. Larger replies
 * take their extra bytes from a shared budget of `RESERVE_BYTES`. The budget refills steadily, from empty to
 * full in the time that a stored reply takes to expire.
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
