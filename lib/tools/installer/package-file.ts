import { createGunzip } from 'node:zlib';
import { ShiplogError, messageOf } from '../../base/errors.ts';
import { GIB } from '../../base/limits.ts';
import type { Disk } from '../../env/disk/disk.ts';

const GZIP_MAGIC = '1f8b';
/** A tar file begins with the path of its first entry. */
const TOP_FOLDER = /^(\.\/)?(package|shiplog-[^/]+-linux-\w+)\//;
const PATH_BYTES = 100;

/**
 * Reads the bundle or npm's tarball.
 * @throws ShiplogError `bad-config` if the file is neither, or is damaged.
 */
export async function readPackage(disk: Disk, file: string): Promise<Uint8Array> {
  const content = await disk.readAll(file, GIB);
  const isGzip = content.toString('hex', 0, 2) === GZIP_MAGIC && content.length <= GIB;
  if (isGzip && TOP_FOLDER.test(await firstPathIn(file, content))) return content;
  throw new ShiplogError(
    'bad-config',
    `${file} is no package, expected the file that \`npm run bundle\` or \`npm pack\` writes`,
  );
}

/** Unpacks the whole archive, because gzip has its checksum at the end. */
async function firstPathIn(file: string, content: Uint8Array): Promise<string> {
  let path: string | undefined;
  try {
    for await (const chunk of createGunzip().end(content)) {
      path ??= (chunk as Buffer).toString('latin1', 0, PATH_BYTES);
    }
  } catch (cause) {
    throw new ShiplogError('bad-config', `${file} is damaged (${messageOf(cause)}): make or copy it again`, {
      cause,
    });
  }
  return path ?? '';
}
