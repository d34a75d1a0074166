/**
 * Checks that abort an evaluation when it exceeds its limits on memory, keys or reply size. These functions
 * are pure.
 */
import { LIMITS } from '../../../base/limits.ts';
import { COMMAND_LIMITS } from '../limits.ts';
import { SplitAndRetry } from '../resp/split-and-retry.ts';
import type { Message } from '../stored/channel-layout.ts';

export interface Bounds {
  readonly replyBytesMax: number;
  /** The limit for the estimated memory that the commands use (`View.heldBytes`). */
  readonly heldBytesMax: number;
  /** Limits the keys read and, separately, the keys written. */
  readonly keysMax: number;
}

/** The parts of a `View` that the checks need. */
interface Bounded {
  readonly bounds: Bounds;
  readonly heldBytes: number;
  readonly valueCount: number;
  readonly reads: { readonly size: number };
  readonly writes: ReadonlyMap<string, { readonly value: string; readonly keepsValue: boolean } | undefined>;
  readonly messages: readonly Message[];
}

export const WIDEST_BOUNDS: Bounds = {
  replyBytesMax: COMMAND_LIMITS.replyBytesMax,
  heldBytesMax: COMMAND_LIMITS.heldBytesMax,
  keysMax: COMMAND_LIMITS.keysMax,
};

/**
 * @param comingBytes memory that the caller is about to allocate.
 * @throws SplitAndRetry if the commands have used too much memory or too many keys.
 */
export function checkBounds(
  { bounds, heldBytes, valueCount, reads, writes }: Bounded,
  comingBytes = 0,
): void {
  if (heldBytes + comingBytes > bounds.heldBytesMax) {
    throw new SplitAndRetry(
      `ERR nothing was written: the commands have added more than ${bounds.heldBytesMax} bytes`,
    );
  }
  if (valueCount > LIMITS.batchOperationsMax) {
    throw new SplitAndRetry(
      `ERR nothing was written: the commands store values in more than ${LIMITS.batchOperationsMax} keys`,
    );
  }
  if (Math.max(reads.size, writes.size) > bounds.keysMax) {
    throw new SplitAndRetry(`ERR nothing was written: the commands use more than ${bounds.keysMax} keys`);
  }
}

/** @throws SplitAndRetry if the replies exceed their size limit. */
export function checkReplyBytes(bounds: Bounds, replyBytes: number): void {
  if (replyBytes <= bounds.replyBytesMax) return;
  throw new SplitAndRetry(`ERR the replies have more than ${bounds.replyBytesMax} bytes`);
}

/**
 * Saves building a write request that the primary would reject.
 * @throws SplitAndRetry if the values and messages don't fit in one.
 */
export function checkFitsBatch({ writes, messages }: Bounded): void {
  let bytes = 0;
  for (const item of writes.values()) if (item?.keepsValue === false) bytes += item.value.length;
  for (const { payload } of messages) bytes += payload.length;
  if (bytes <= LIMITS.batchBytesMax) return;
  throw new SplitAndRetry(
    `ERR nothing was written: the commands write ${bytes} bytes, expected at most ${LIMITS.batchBytesMax}`,
  );
}
