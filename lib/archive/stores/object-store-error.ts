import { AssertionError } from 'node:assert';
import { isShiplogError, messageOf } from '../../base/errors.ts';
import { S3Error } from '../../s3/s3-bucket.ts';

/**
 * A call of a store has failed. The class also keeps callers from taking a full or failed disk of the archive
 * for the node's own.
 */
export class ObjectStoreError extends Error {
  override name = 'ObjectStoreError';
}

/** Returns true if a bucket has answered that it won't carry out the request. */
export function isRefusal(error: unknown): boolean {
  return error instanceof ObjectStoreError && error.cause instanceof S3Error && error.cause.status < 500;
}

/**
 * Runs one call of a store. `action` names the object and the store, as in "read NAME from URL".
 * @throws ObjectStoreError; ShiplogError `archive-damaged`; the signal's reason if the caller has given up.
 */
export async function callStore<Result>(
  action: string,
  signal: AbortSignal,
  call: () => Promise<Result>,
): Promise<Result> {
  try {
    signal.throwIfAborted();
    return await call();
  } catch (cause) {
    if (cause instanceof AssertionError || isShiplogError(cause, 'archive-damaged')) throw cause;
    signal.throwIfAborted();
    throw new ObjectStoreError(`can not ${action}: ${messageOf(cause)}`, { cause });
  }
}
