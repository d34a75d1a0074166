/** Ends an evaluation whose result grows beyond what its caller would take. */
import { SplitAndRetry } from '../resp/split-and-retry.ts';
import type { View } from '../view/view.ts';

export interface ResultBounds {
  readonly replyBytesMax: number;
  /** This bounds the values and pages that the commands write. */
  readonly writtenBytesMax?: number;
  /** This bounds the keys that the commands read, and likewise those that they write. */
  readonly keysMax?: number;
}

/** @throws SplitAndRetry. */
export function checkBounds(view: View, replyBytes: number, bounds: ResultBounds): void {
  const { replyBytesMax, writtenBytesMax = Infinity, keysMax = Infinity } = bounds;
  if (replyBytes > replyBytesMax) {
    throw new SplitAndRetry(`ERR the replies have more than ${replyBytesMax} bytes`);
  }
  if (view.writtenBytes > writtenBytesMax || Math.max(view.reads.size, view.writes.size) > keysMax) {
    throw new SplitAndRetry('ERR nothing was written: the commands write too much');
  }
}
