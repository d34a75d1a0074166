import { ShiplogError, isErrorCode } from '../../base/errors.ts';

/** Returns an error for a failure that a node has reported, with a second line that says what it means. */
export function reportedError(
  { code, message }: { readonly code: string; readonly message: string },
  consequence: string,
): ShiplogError {
  return new ShiplogError(isErrorCode(code) ? code : 'internal', `${message}\n${consequence}`);
}
