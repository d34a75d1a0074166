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

/** The name of the archive's top folder. */
export const BUNDLE_NAME = `shiplog-${packageJson.version}-linux-${process.arch}`;

/** Returns the path of the archive, which the caller must not change. The first call takes some seconds. */
export async function bundleArchive(): Promise<string> {
  const { stdout } = await run('find', [...SOURCES, '-type', 'f', '-printf', '%p %s %T@\n'], { cwd: ROOT });
  const directory = join(CACHE, createHash('sha256').update(stdout).digest('hex').slice(0, 16));
  const archive = join(directory, `${BUNDLE_NAME}.tar.gz`);
  const buildIfMissing = `
    [ -e "$archive" ] && exit
    find "$cache" -mindepth 1 -delete
    "$node" bin/build-bundle.js --no-compression --out "$directory"`;
  const env = { ...process.env, archive, directory, cache: CACHE, node: process.execPath };
  await mkdir(CACHE, { recursive: true });
  await run('flock', [CACHE, 'sh', '-c', buildIfMissing], { cwd: ROOT, env });
  return archive;
}

/** Unpacks the archive in an existing directory, and returns the path of its top folder. */
export async function unpackBundle(directory: string): Promise<string> {
  await run('tar', ['-xzf', await bundleArchive(), '-C', directory]);
  return join(directory, BUNDLE_NAME);
}
