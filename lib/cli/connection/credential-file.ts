import { readFileSync } from 'node:fs';
import { ShiplogError, messageOf } from '../../base/errors.ts';
import { decodeConfigFile } from '../../server/config/config-file.ts';

/**
 * Of a file that the command line or a variable names.
 * @throws ShiplogError `bad-config` where it can't be read, or is no text.
 */
export function readCredentialFile(file: string): string {
  let bytes: Buffer;
  try {
    bytes = readFileSync(file);
  } catch (error) {
    throw new ShiplogError('bad-config', `${file} can't be read: ${messageOf(error)}`, { cause: error });
  }
  return decodeConfigFile(file, bytes);
}
