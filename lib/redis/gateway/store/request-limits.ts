/** Checks the limits of one request. `SplitAndRetry` tells the caller to retry in smaller pieces. */
import { isShiplogError } from '../../../client/index.ts';
import { GATEWAY_LIMITS } from '../limits.ts';
import { bytesOfText } from '../../evaluator/resp/reply.ts';
import { SplitAndRetry } from '../../evaluator/resp/split-and-retry.ts';

export function checkKeyCount(count: number, countMax: number): void {
  if (count <= countMax) return;
  throw new SplitAndRetry(`ERR nothing was written: got ${count} keys at once, expected at most ${countMax}`);
}

export function checkReadBytes(bytes: number): void {
  if (bytes <= GATEWAY_LIMITS.readBytesMax) return;
  throw new SplitAndRetry(
    `ERR nothing was written: the values have more than ${GATEWAY_LIMITS.readBytesMax} bytes`,
  );
}

export function isTooLarge(error: unknown): error is Error {
  return isShiplogError(error) && error.code.endsWith('too-large');
}

/** Rethrows a request's error, as `SplitAndRetry` if the request was too large. */
export function rethrowForSplit(error: unknown): never {
  if (!isTooLarge(error)) throw error;
  throw new SplitAndRetry(bytesOfText(`ERR nothing was written: ${error.message}`), { cause: error });
}
