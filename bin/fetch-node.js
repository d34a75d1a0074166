// @ts-check
/**
 * Installs the Node.js that node-releases.json names for a platform, where `bin/shiplog` and npm's scripts find it.
 *
 *   node bin/fetch-node.js NODE_MODULES [PLATFORM]
 *
 * The file comes from the user's npm registry. Each platform has a version of its own, because not every version is
 * published for all of them. This script runs on the user's Node.js, which may be as old as 20.
 */
import { execFileSync } from 'node:child_process';
import { createHash } from 'node:crypto';
import fs from 'node:fs';
import { join, resolve } from 'node:path';

/** @typedef {{ package: string, version: string, integrity: string }} Release */

/** @type {Readonly<Record<string, Release>>} */
const RELEASES = JSON.parse(fs.readFileSync(new URL('node-releases.json', import.meta.url), 'utf8'));

const [modules = 'node_modules', platform = `${process.platform}-${process.arch}`] = process.argv.slice(2);
fs.mkdirSync(join(modules, '.bin'), { recursive: true });
// In the same file system, so that the finished folder can be renamed into place.
const scratch = fs.mkdtempSync(resolve(modules, '.node-'));
try {
  const release = RELEASES[platform];
  if (release === undefined) throw new Error(`there is one only for ${Object.keys(RELEASES).join(', ')}`);
  install(download(release));
} catch (error) {
  console.error(`shiplog: can't fetch Node.js for ${platform}: ${/** @type {Error} */ (error).message}`);
  process.exitCode = 1;
} finally {
  fs.rmSync(scratch, { recursive: true });
}

/**
 * Returns the path of the verified tarball.
 * @param {Release} release
 */
function download({ package: name, version, integrity }) {
  const spec = `${name}@${version}`;
  // An outer `npm pack --dry-run` passes its flags on through the environment.
  const flags = ['--prefer-offline', '--dry-run=false', '--loglevel=error', '--pack-destination', scratch];
  execFileSync('npm', ['pack', spec, ...flags], { stdio: ['ignore', 'ignore', 'inherit'] });
  const tarball = join(scratch, `${name}-${version}.tgz`);
  const found = `sha512-${createHash('sha512').update(fs.readFileSync(tarball)).digest('base64')}`;
  if (found !== integrity) throw new Error(`${spec} has the checksum ${found}, expected ${integrity}`);
  return tarball;
}

/** @param {string} tarball */
function install(tarball) {
  execFileSync('tar', ['-xzf', tarball, '-C', scratch, 'package/bin/node', 'package/LICENSE']);
  const [folder, link] = [join(modules, 'node'), join(modules, '.bin/node')];
  for (const path of [link, folder]) fs.rmSync(path, { recursive: true, force: true });
  fs.renameSync(join(scratch, 'package'), folder);
  fs.symlinkSync('../node/bin/node', link);
}
