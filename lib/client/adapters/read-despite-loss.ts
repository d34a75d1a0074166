import { type ErrorListener, codeOf } from './adapter-options.ts';

/** A client remembers up to two positions. A failover can discard both, and each then makes one read fail. */
const LOSSES_MAX = 2;

/**
 * Repeats a read that reports a write lost in a failover. That error goes to `onError`, because the lost
 * write is rarely related to this read.
 */
export async function readDespiteLoss<Result>(
  read: () => Promise<Result>,
  onError: ErrorListener | undefined,
): Promise<Result> {
  for (let losses = 0; ; losses += 1) {
    try {
      return await read();
    } catch (error) {
      if (losses === LOSSES_MAX || codeOf(error) !== 'position-lost') throw error;
      onError?.(error);
    }
  }
}
