import { isErrorCode, isShiplogError } from '../../base/errors.ts';
import { mayHaveExecuted } from '../request/outcome.ts';

/**
 * Returns true if a node may have executed the request, but no node's response has arrived. An unknown error
 * code may come from a proxy, whose JSON errors can look like a node's.
 */
export function isResponseLost(error: unknown): boolean {
  const isFromNode = isShiplogError(error) && error.code !== 'peer-protocol' && isErrorCode(error.code);
  return !isFromNode && mayHaveExecuted(error);
}
