import type * as ErrorCodes from '../../../../lib/base/error-codes.ts';
import type * as Errors from '../../../../lib/base/errors.ts';
import type * as ExitCodes from '../../../../lib/cli/exit-codes.ts';
import type { Checkout } from '../checkout.ts';

/** Describes the exit codes, and each error code with its HTTP status and its exit code. */
export async function codeFacts(checkout: Checkout): Promise<string[]> {
  const { ERROR_KINDS } = await checkout.import<typeof ErrorCodes>(
    'lib/base/error-codes.ts',
    'lib/base/errors.ts',
  );
  const { ShiplogError } = await checkout.import<typeof Errors>('lib/base/errors.ts');
  const { EXIT_CODES, exitCodeOf } = await checkout.import<typeof ExitCodes>('lib/cli/exit-codes.ts');
  return [
    ...Object.entries(EXIT_CODES).map(([reason, { code }]) => `exit code ${code} means ${reason}`),
    ...Object.entries(ERROR_KINDS).flatMap(([code, { status, retryable }]) => [
      `error ${code} has status ${status} and is ${retryable ? 'retryable' : 'final'}`,
      `error ${code} exits with ${exitCodeOf(new ShiplogError(code as ErrorCodes.ErrorCode, code))}`,
    ]),
  ];
}
