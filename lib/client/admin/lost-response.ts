import { isErrorCode, isShiplogError } from '../../base/errors.ts';
import { mayHaveExecuted } from '../request/outcome.ts';

/**
 * Returns true if a node may have executed the request but the client got no readable response from a node. A
 * response with an unknown error code counts as unreadable: it may come from a gateway, whose JSON errors can
 * look like those of a node.
 */
export function isResponseLost(error: unknown): boolean {
  const isFromNode = isShiplogError(error) && error.code !== 'peer-protocol' && isErrorCode(error.code);
  return !isFromNode && mayHaveExecuted(error);
}
