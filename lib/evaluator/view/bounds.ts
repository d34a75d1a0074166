/** Ends an evaluation that grows beyond what its caller would take. These functions are pure. */
import { LIMITS } from '../../base/limits.ts';
import { COMMAND_LIMITS } from '../limits.ts';
import { SplitAndRetry } from '../resp/split-and-retry.ts';
import type { Message } from '../stored/channel-layout.ts';

export interface Bounds {
  readonly replyBytesMax: number;
  /** This bounds `View.heldBytes`. */
  readonly heldBytesMax: number;
  /** This bounds the keys that the commands read, and likewise those that they write. */
  readonly keysMax: number;
}

/** The figures of a view that its bounds concern. */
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

/** @param comingBytes the size of a command or a reply that is about to be copied. @throws SplitAndRetry. */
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

/** @throws SplitAndRetry. */
export function checkReplyBytes({ bounds }: Bounded, replyBytes: number): void {
  if (replyBytes <= bounds.replyBytesMax) return;
  throw new SplitAndRetry(`ERR the replies have more than ${bounds.replyBytesMax} bytes`);
}

/** Refuses values and messages that no node would take, before they are copied on their way there. @throws SplitAndRetry. */
export function checkFitsBatch({ writes, messages }: Bounded): void {
  let bytes = 0;
  for (const item of writes.values()) if (item?.keepsValue === false) bytes += item.value.length;
  for (const { payload } of messages) bytes += payload.length;
  if (bytes <= LIMITS.batchBytesMax) return;
  throw new SplitAndRetry(
    `ERR nothing was written: the commands write ${bytes} bytes, expected at most ${LIMITS.batchBytesMax}`,
  );
}
