/**
 * A *bundle* is a tarball with Shiplog, its dependencies and Node.js. It lists its own files, so that `shiplog init`
 * can pack an unpacked one again. Whatever the user has put beside them, such as keys, stays out.
 */
import { existsSync } from 'node:fs';
import { readFile, readdir, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { ShiplogError, messageOf } from '../../base/errors.ts';

interface Listing {
  /** The name of the archive's top folder, which the user may have changed since. */
  readonly name: string;
  readonly paths: readonly string[];
}

const LISTING_PATH = 'node_modules/.shiplog-bundle.json';
/** All entries have this time, so that the same files give the same archive. */
const MODIFIED = new Date('2000-01-01T00:00:00Z');

/** Makes a bundle of all that the directory holds now. */
export async function writeListing(directory: string, name: string): Promise<void> {
  const paths = [...(await readdir(directory, { recursive: true })), LISTING_PATH].sort();
  await writeFile(join(directory, LISTING_PATH), JSON.stringify({ name, paths } satisfies Listing));
}

export function isBundle(directory: string): boolean {
  return existsSync(join(directory, LISTING_PATH));
}

/**
 * @param level gzip's, from 0 to 9.
 * @throws ShiplogError `bad-config` if one of the bundle's files is missing.
 */
export async function packBundle(directory: string, level: number): Promise<Buffer> {
  const { create } = await import('tar');
  try {
    const { name, paths } = JSON.parse(await readFile(join(directory, LISTING_PATH), 'utf8')) as Listing;
    const archive = create(
      {
        cwd: directory,
        prefix: name,
        noDirRecurse: true,
        gzip: { level },
        strict: true,
        // When root unpacks an archive, tar restores owners and modes. So they must not depend on the builder.
        portable: true,
        mtime: MODIFIED,
        filter: (_, stats) => {
          if ('mode' in stats) stats.mode = (stats.mode & ~0o7777) | (stats.mode & 0o100 ? 0o755 : 0o644);
          return true;
        },
      },
      ['.', ...paths],
    );
    return await archive.concat();
  } catch (cause) {
    const message = `can't pack the bundle in ${directory} (${messageOf(cause)}): unpack it again`;
    throw new ShiplogError('bad-config', message, { cause });
  }
}
