import { isErrorCode, isShiplogError } from '../../base/errors.ts';
import { mayHaveExecuted } from '../request/outcome.ts';

/**
 * Returns whether a node may have executed the request, and no readable response from a node has arrived.
 * An unknown error code counts as unreadable, because a gateway's JSON error can look like a node's.
 */
export function isResponseLost(error: unknown): boolean {
  const isFromNode = isShiplogError(error) && error.code !== 'peer-protocol' && isErrorCode(error.code);
  return !isFromNode && mayHaveExecuted(error);
}
