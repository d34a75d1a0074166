import { readFileSync } from 'node:fs';
import { unreadableFile } from '../../env/system-error.ts';
import { decodeConfigFile } from '../../config/config-file.ts';

/**
 * Reads a token, certificate or key file as text.
 * @throws ShiplogError `bad-config` if the file is unreadable or is not text.
 */
export function readCredentialFile(file: string): string {
  let bytes: Buffer;
  try {
    bytes = readFileSync(file);
  } catch (error) {
    throw unreadableFile(file, error);
  }
  return decodeConfigFile(file, bytes);
}
