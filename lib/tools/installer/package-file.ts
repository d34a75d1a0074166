/** The program that the machines' folders hold. */
import { createGunzip } from 'node:zlib';
import { ShiplogError, messageOf } from '../../base/errors.ts';
import { GIB } from '../../base/limits.ts';
import type { Disk } from '../../env/disk/disk.ts';
import { isBundle, packBundle } from './bundle.ts';
import type { Files } from './private-files.ts';

/** `config/systemd/program.sh` takes the second if the first is a bundle for the other processor. */
export const PACKAGE_FILES = { package: 'shiplog.tgz', secondBundle: 'second-bundle.tgz' } as const;

const GZIP_MAGIC = '1f8b';
/** A tar file begins with the path of its first entry. */
const TOP_FOLDER = /^(?:\.\/)?(?:package|shiplog-(?<version>[^/]+)-linux-(?<processor>\w+))\//;
const MANIFEST = /^(?:\.\/)?[^/]+\/package\.json$/;
const PATH_BYTES = 100;
const FASTEST_GZIP = 1;

interface Package {
  readonly file: string;
  readonly content: Uint8Array;
  /** npm's tarball has neither. */
  readonly version?: string;
  readonly processor?: string;
}

/**
 * Reads npm's tarball, or a bundle for each processor. The last file counts, and the last bundle for another processor.
 * @throws ShiplogError `bad-config` if a file is no package or is damaged, or if the bundles' versions differ.
 */
export async function readPackages(disk: Disk, files: readonly string[]): Promise<Files> {
  const packages = await Promise.all(files.map((file) => readPackage(disk, file)));
  const last = packages.at(-1);
  if (last === undefined) return {};
  const other = packages.findLast(({ processor }) => processor !== undefined && processor !== last.processor);
  if (other === undefined || last.processor === undefined) return { [PACKAGE_FILES.package]: last.content };
  if (other.version !== last.version) {
    throw new ShiplogError(
      'bad-config',
      `${other.file} has version ${other.version}, but ${last.file} has ${last.version}: take both from one release`,
    );
  }
  return { [PACKAGE_FILES.package]: last.content, [PACKAGE_FILES.secondBundle]: other.content };
}

/** Returns the bundle that this command runs from, or no file if it runs from a checkout or from npm's package. */
export async function ownPackage(programDirectory: string): Promise<Files> {
  if (!isBundle(programDirectory)) return {};
  return { [PACKAGE_FILES.package]: await packBundle(programDirectory, FASTEST_GZIP) };
}

/** Returns the packages among the files of a folder. */
export function packagesIn(files: Files): Files {
  const names: readonly string[] = Object.values(PACKAGE_FILES);
  return Object.fromEntries(Object.entries(files).filter(([name]) => names.includes(name)));
}

/** Returns the release in a package's manifest, or undefined if the file is missing or damaged. */
export async function versionOf(file: string): Promise<string | undefined> {
  const { list } = await import('tar');
  let manifest = '';
  try {
    list({
      file,
      sync: true,
      filter: (path) => MANIFEST.test(path),
      onReadEntry: (entry) => entry.on('data', (chunk) => (manifest += chunk.toString())),
    });
    return (JSON.parse(manifest) as { version?: string }).version;
  } catch {
    return undefined;
  }
}

/** Compares the numbers of two releases, without a suffix such as `-rc1`. */
export function isOlder(version: string, other: string): boolean {
  return version.split('-')[0]!.localeCompare(other.split('-')[0]!, 'en', { numeric: true }) < 0;
}

async function readPackage(disk: Disk, file: string): Promise<Package> {
  const content = await disk.readAll(file, GIB);
  const isGzip = content.toString('hex', 0, 2) === GZIP_MAGIC && content.length <= GIB;
  const match = isGzip ? TOP_FOLDER.exec(await firstPathIn(file, content)) : null;
  if (match !== null) return { file, content, ...match.groups };
  throw new ShiplogError('bad-config', `${file} is no package, expected a release's bundle or npm package`);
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
