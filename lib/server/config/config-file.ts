/**
 * The files that a configuration consists of: options, access tokens, certificates and keys. All are text.
 */
import { ShiplogError, messageOf } from '../../base/errors.ts';
import { MIB } from '../../base/limits.ts';
import type { Disk } from '../../env/disk/disk.ts';

/** Room for 250,000 access tokens. Something longer was named by mistake. */
const BYTES_MAX = 16 * MIB;

/**
 * Also from a pipe, as `--config <(…)` names one.
 * @throws ShiplogError `bad-config` where the file can't be read, or is no text.
 */
export async function readConfigFile(disk: Disk, path: string): Promise<string> {
  let bytes: Buffer;
  try {
    bytes = await disk.readAll(path, BYTES_MAX);
  } catch (error) {
    throw new ShiplogError('bad-config', `${path} can't be read: ${messageOf(error)}`, { cause: error });
  }
  return decodeConfigFile(path, bytes);
}

/** @throws ShiplogError `bad-config`. */
export function decodeConfigFile(path: string, bytes: Buffer): string {
  if (bytes.length > BYTES_MAX) {
    throw new ShiplogError(
      'bad-config',
      `${path} is longer than ${BYTES_MAX / MIB} MiB: it is no file of a configuration`,
    );
  }
  // All of these files begin with an ASCII character, beside which UTF-16 has a zero.
  const isUtf16 = /^(fffe|feff|00..|..00)/.test(bytes.toString('hex', 0, 2));
  if (isUtf16) throw new ShiplogError('bad-config', `${path} is UTF-16 text: save it as UTF-8`);
  return bytes.toString('utf8');
}
