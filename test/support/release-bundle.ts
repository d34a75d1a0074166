/** Gives tests the archive of `npm run bundle`. All test processes share one, until a source file changes. */
import { execFile } from 'node:child_process';
import { createHash } from 'node:crypto';
import { mkdir } from 'node:fs/promises';
import { join, resolve } from 'node:path';
import { promisify } from 'node:util';
import packageJson from '../../package.json' with { type: 'json' };

const run = promisify(execFile);
const ROOT = resolve(import.meta.dirname, '../..');
const CACHE = join(ROOT, 'node_modules/.cache/shiplog-bundle');
const SOURCES = ['bin', 'config', 'docs', 'lib', 'package.json', 'package-lock.json', 'tsconfig.build.json'];

const nameOf = (arch: string): string => `shiplog-${packageJson.version}-linux-${arch}`;

/** The name of the top folder in the archive for this machine. */
export const BUNDLE_NAME = nameOf(process.arch);

/** Returns the path of the archive, which the caller must not change. The first call takes some seconds. */
export async function bundleArchive(arch = process.arch): Promise<string> {
  const { stdout } = await run('find', [...SOURCES, '-type', 'f', '-printf', '%p %s %T@\n'], { cwd: ROOT });
  const directory = join(CACHE, createHash('sha256').update(stdout).digest('hex').slice(0, 16));
  const archive = join(directory, `${nameOf(arch)}.tar.gz`);
  const buildIfMissing = `
    [ -e "$archive" ] && exit
    [ -e "$directory" ] || find "$cache" -mindepth 1 -delete
    "$node" bin/build-bundle.js --arch ${arch} --no-compression --out "$directory"`;
  const env = { ...process.env, archive, directory, cache: CACHE, node: process.execPath };
  await mkdir(CACHE, { recursive: true });
  await run('flock', [CACHE, 'sh', '-c', buildIfMissing], { cwd: ROOT, env });
  return archive;
}

/** Unpacks the archive in an existing directory, and returns the path of its top folder. */
export async function unpackBundle(directory: string, arch = process.arch): Promise<string> {
  await run('tar', ['-xzf', await bundleArchive(arch), '-C', directory]);
  return join(directory, nameOf(arch));
}
