import { CodedError } from '../base/coded-error.ts';

/**
 * The oldest major version of Node.js that can load the server's code. Shiplog supports only Node.js 24 and
 * newer, but does not refuse to run on 22 or 23.
 */
const LOADABLE_MAJOR_MIN = 22;

/**
 * Checks that this runtime can run a Shiplog node. Call it before importing the server's code, which would
 * fail with an obscure SyntaxError.
 * @param remedy tells the user what to do instead.
 * @throws ShiplogError `bad-config`.
 */
export function checkRuntime(remedy: string): void {
  if (parseInt(process.versions.node, 10) >= LOADABLE_MAJOR_MIN) return;
  throw new CodedError(
    'bad-config',
    `a Shiplog node needs Node.js 24.18.1 or newer, but ${process.execPath} is ${process.version}: ${remedy}`,
  );
}
