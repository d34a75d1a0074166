import { KIB, LIMITS, MIB } from '../../../base/limits.ts';
import type { Clock } from '../../../env/time/clock.ts';

const BYTES_PER_RECORD = KIB;
const RESERVE_BYTES = 128 * MIB;
/**
 * The largest reply that is recorded while disk space is low. Otherwise an LPOP would free no space, because
 * its record would hold the popped element.
 */
const LOW_SPACE_RECORD_BYTES_MAX = 128;

/**
 * Limits the disk space of the replies in idempotency records, with a token bucket that refills in a record's
 * lifetime. Each reply brings an allowance of `BYTES_PER_RECORD`, which is safe because the store limits the
 * number of records.
 */
export class ReplyBudget {
  readonly #clock: Clock;
  #leftBytes = RESERVE_BYTES;
  #updatedMs: number;

  constructor(clock: Clock) {
    this.#clock = clock;
    this.#updatedMs = clock.monotonicMs();
  }

  /** Charges these replies to the budget. Returns false, and charges nothing, if they don't fit. */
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
