import { type ErrorListener, codeOf } from './adapter-options.ts';

/**
 * A read is repeated at most this often. A client remembers up to two log positions. A failover can discard
 * both, and each discarded position makes one read fail.
 */
const LOSSES_MAX = 2;

/**
 * Runs a read, and repeats the read if the client reports that a failover lost a recent write. That error
 * goes to `onError` and not to the caller, because the lost write is rarely related to this read.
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
