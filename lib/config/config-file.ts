/** Reads the text files of a configuration: options, access tokens, certificates and keys. */
import { ShiplogError } from '../base/errors.ts';
import { MIB } from '../base/limits.ts';
import { isUtf16 } from '../base/typed-text.ts';
import { unreadableFile } from '../env/system-error.ts';
import type { Disk } from '../env/disk/disk.ts';

/**
 * A configuration file may have at most this many bytes, which is enough for 250,000 access tokens. A larger
 * file was probably named by mistake.
 */
export const CONFIG_BYTES_MAX = 16 * MIB;
/** Parsing millions of short lines would take a gigabyte of memory. */
const LINES_MAX = 500_000;

/**
 * Reads a configuration file, which may be a pipe as in `--config <(…)`.
 * @throws ShiplogError `bad-config` if the file is unreadable or is not text.
 */
export async function readConfigFile(disk: Disk, path: string): Promise<string> {
  let bytes: Buffer;
  try {
    bytes = await disk.readAll(path, CONFIG_BYTES_MAX);
  } catch (error) {
    throw unreadableFile(path, error);
  }
  return decodeConfigFile(path, bytes);
}

/**
 * Decodes a configuration file as UTF-8.
 * @throws ShiplogError `bad-config` if the file is too large or is UTF-16.
 */
export function decodeConfigFile(path: string, bytes: Buffer): string {
  if (bytes.length > CONFIG_BYTES_MAX) {
    throw new ShiplogError(
      'bad-config',
      `${path} is longer than ${CONFIG_BYTES_MAX / MIB} MiB: expected a configuration file`,
    );
  }
  if (isUtf16(bytes)) throw new ShiplogError('bad-config', `${path} is UTF-16 text: save it as UTF-8`);
  const text = bytes.toString('utf8');
  if (text.split(/\r\n?|\n/, LINES_MAX + 1).length > LINES_MAX) {
    throw new ShiplogError(
      'bad-config',
      `${path} has more than ${LINES_MAX} lines: expected a configuration file`,
    );
  }
  return text;
}
