import { ShiplogError, isErrorCode } from '../../base/errors.ts';

/** Turns the `failed` line of a streamed response into an error, so that its code decides the exit code. */
export function reportedError(
  { code, message }: { readonly code: string; readonly message: string },
  consequence: string,
): ShiplogError {
  return new ShiplogError(isErrorCode(code) ? code : 'internal', `${message}\n${consequence}`);
}
