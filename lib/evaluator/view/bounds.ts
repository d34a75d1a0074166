/** Ends an evaluation that grows beyond what its caller would take. These functions are pure. */
import { LIMITS } from '../../base/limits.ts';
import { COMMAND_LIMITS } from '../limits.ts';
import { SplitAndRetry } from '../resp/split-and-retry.ts';
import type { View } from './view.ts';

export interface Bounds {
  readonly replyBytesMax: number;
  /** This bounds `View.heldBytes`. */
  readonly heldBytesMax: number;
  /** This bounds the keys that the commands read, and likewise those that they write. */
  readonly keysMax: number;
}

export const WIDEST_BOUNDS: Bounds = {
  replyBytesMax: COMMAND_LIMITS.replyBytesMax,
  heldBytesMax: COMMAND_LIMITS.heldBytesMax,
  keysMax: Infinity,
};

/** @param comingBytes the size of a command that is about to run. @throws SplitAndRetry. */
export function checkBounds({ bounds, heldBytes, reads, writes }: View, comingBytes = 0): void {
  if (heldBytes + comingBytes > bounds.heldBytesMax) {
    throw new SplitAndRetry(
      `ERR nothing was written: the commands have added more than ${bounds.heldBytesMax} bytes`,
    );
  }
  if (Math.max(reads.size, writes.size) > bounds.keysMax) {
    throw new SplitAndRetry(`ERR nothing was written: the commands use more than ${bounds.keysMax} keys`);
  }
}

/** @throws SplitAndRetry. */
export function checkReplyBytes({ bounds }: View, replyBytes: number): void {
  if (replyBytes <= bounds.replyBytesMax) return;
  throw new SplitAndRetry(`ERR the replies have more than ${bounds.replyBytesMax} bytes`);
}

/** Refuses values and messages that no node would take, before they are copied on their way there. @throws SplitAndRetry. */
export function checkFitsBatch({ writes, messages }: View): void {
  let bytes = 0;
  for (const item of writes.values()) if (item?.keepsValue === false) bytes += item.value.length;
  for (const { payload } of messages) bytes += payload.length;
  if (bytes <= LIMITS.batchBytesMax) return;
  throw new SplitAndRetry(
    `ERR nothing was written: the commands write ${bytes} bytes, expected at most ${LIMITS.batchBytesMax}`,
  );
}
