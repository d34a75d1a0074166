import { readFileStartSync } from '../../client/routing/file-start.ts';
import { unreadableFile } from '../../env/system-error.ts';
import { CONFIG_BYTES_MAX, decodeConfigFile } from '../../config/config-file.ts';

/**
 * Reads a token, certificate or key file as text.
 * @throws ShiplogError `bad-config` if the file is unreadable, too large or not text.
 */
export function readCredentialFile(file: string): string {
  let bytes: Buffer;
  try {
    bytes = readFileStartSync(file, CONFIG_BYTES_MAX);
  } catch (error) {
    throw unreadableFile(file, error);
  }
  return decodeConfigFile(file, bytes);
}
