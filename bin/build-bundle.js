// @ts-check
/**
 * Writes shiplog-VERSION-linux-ARCH.tar.gz, which runs wherever it is unpacked, and prints its path. The same sources
 * give the same bytes.
 *
 * Any system can build it for either processor. The dependencies are copied from the checkout, where `bin/setup` has
 * installed the lock file. The only binary among them is SQLite's, whose package has one for each platform.
 */
import { execFileSync } from 'node:child_process';
import fs from 'node:fs';
import { tmpdir } from 'node:os';
import { basename, dirname, join, resolve } from 'node:path';
import { Option, program } from 'commander';
import { messageOf } from '../lib/base/errors.ts';
import { packBundle, writeListing } from '../lib/tools/installer/bundle.ts';
import lock from '../package-lock.json' with { type: 'json' };
import manifest from '../package.json' with { type: 'json' };

const ROOT = resolve(import.meta.dirname, '..');

/**
 * These packages are published without the licence that their repository has.
 * @type {Readonly<Record<string, string>>}
 */
const MISSING_LICENSES = {
  'node_modules/@aws-sdk/credential-provider-http': 'node_modules/@aws-sdk/core/LICENSE',
  'node_modules/@aws-sdk/nested-clients': 'node_modules/@aws-sdk/core/LICENSE',
  'node_modules/koa-compose': 'bin/licenses/koa-compose.txt',
  'node_modules/saxes': 'bin/licenses/saxes.txt',
};

const options = program
  .name('npm run bundle --')
  .addOption(
    new Option('--arch <processor>', "the server's processor").choices(['x64', 'arm64']).default(process.arch),
  )
  .option('--out <directory>', 'where to write the archive', '.')
  .option('--no-compression', 'write a larger archive in less time')
  .parse()
  .opts();
const platform = `linux-${options.arch}`;
const name = `shiplog-${manifest.version}-${platform}`;

const staging = fs.mkdtempSync(join(tmpdir(), 'shiplog-bundle-'));
try {
  const bundle = join(staging, name);
  const archive = resolve(options.out, `${name}.tar.gz`);
  fs.mkdirSync(options.out, { recursive: true });
  addDependencies(bundle);
  addNode(bundle);
  addProgram(bundle);
  await writeArchive(bundle, archive);
  console.log(archive);
} catch (error) {
  console.error(`shiplog: no bundle was written: ${messageOf(error)}`);
  process.exitCode = 1;
} finally {
  fs.rmSync(staging, { recursive: true });
}

/** @param {string} bundle */
function addDependencies(bundle) {
  for (const [path, entry] of Object.entries(lock.packages)) {
    if (path === '' || 'dev' in entry || 'devOptional' in entry) continue;
    requireVersion(path, entry.version);
    fs.cpSync(join(ROOT, path), join(bundle, path), { recursive: true, filter: isNeeded });
    ensureLicense(bundle, path);
  }
}

/**
 * The bundle redistributes each package, so it has to include the text of its licence.
 * @param {string} bundle
 * @param {string} path the folder of a package in the bundle.
 */
function ensureLicense(bundle, path) {
  if (fs.readdirSync(join(bundle, path)).some((file) => /^(licen[cs]e|copying)/i.test(file))) return;
  const source = MISSING_LICENSES[path];
  if (source === undefined) {
    throw new Error(`${path} has no licence file: add one to MISSING_LICENSES in bin/build-bundle.js`);
  }
  fs.copyFileSync(join(ROOT, source), join(bundle, path, 'LICENSE'));
}

/**
 * Rejects SQLite's sources, its binaries for other platforms, and nested packages, which the lock file lists
 * separately.
 * @param {string} path
 */
function isNeeded(path) {
  if (dirname(path).endsWith('/better-sqlite3/prebuilds')) return basename(path) === `${platform}.node`;
  return !/\/(node_modules|better-sqlite3\/(deps|src))$/.test(path);
}

/**
 * Puts Node.js where a checkout has it, so that `bin/shiplog` finds it in the same way.
 * @param {string} bundle
 */
function addNode(bundle) {
  const args = [join(ROOT, 'bin/fetch-node.js'), join(bundle, 'node_modules'), platform];
  execFileSync(process.execPath, args, { stdio: 'inherit' });
}

/**
 * @param {string} path the folder of an installed package.
 * @param {string} expected
 */
function requireVersion(path, expected) {
  const file = join(ROOT, path, 'package.json');
  const found = fs.existsSync(file) ? JSON.parse(fs.readFileSync(file, 'utf8')).version : 'missing';
  if (found === expected) return;
  throw new Error(`${path} is ${found}, but the lock file has ${expected}: run 'npm ci'`);
}

/**
 * Adds the same files that `npm pack` takes.
 * @param {string} bundle
 */
function addProgram(bundle) {
  const patterns = [...manifest.files, 'package.json', 'README.md', 'LICENSE'];
  for (const path of fs.globSync(patterns, { cwd: ROOT })) {
    if (path !== 'dist') fs.cpSync(join(ROOT, path), join(bundle, path), { recursive: true });
  }
  execFileSync('sh', [join(ROOT, 'bin/build'), bundle], { stdio: 'inherit' });
}

/**
 * @param {string} bundle
 * @param {string} archive
 */
async function writeArchive(bundle, archive) {
  await writeListing(bundle, name);
  const partial = `${archive}.partial`;
  try {
    fs.writeFileSync(partial, await packBundle(bundle, options.compression ? 6 : 0));
    fs.renameSync(partial, archive);
  } finally {
    fs.rmSync(partial, { force: true });
  }
}
