// @ts-check
/**
 * Writes shiplog-client-VERSION.tgz, and prints its path. The package has the client and the adapters of
 * `shiplog`, under the same entry points. The compiler follows their imports, so the server stays out.
 */
import { execFileSync } from 'node:child_process';
import fs from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { program } from 'commander';
import { messageOf } from '../lib/base/errors.ts';
import manifest from '../package.json' with { type: 'json' };

const ROOT = resolve(import.meta.dirname, '..');
const NAME = 'shiplog-client';

const options = program
  .name('npm run pack:client --')
  .option('--out <directory>', 'where to write the package', '.')
  .parse()
  .opts();

const staging = fs.mkdtempSync(join(tmpdir(), `${NAME}-`));
try {
  fs.mkdirSync(options.out, { recursive: true });
  compile();
  fs.writeFileSync(join(staging, 'package.json'), `${JSON.stringify(clientManifest(), null, 2)}\n`);
  fs.copyFileSync(join(ROOT, 'LICENSE'), join(staging, 'LICENSE'));
  fs.copyFileSync(join(ROOT, 'lib/client/README.md'), join(staging, 'README.md'));
  const pack = ['pack', '--loglevel=error', '--pack-destination', resolve(options.out)];
  execFileSync('npm', pack, { cwd: staging });
  console.log(resolve(options.out, `${NAME}-${manifest.version}.tgz`));
} catch (error) {
  console.error(`shiplog: no package was written: ${messageOf(error)}`);
  process.exitCode = 1;
} finally {
  fs.rmSync(staging, { recursive: true });
}

function compile() {
  const dist = join(staging, 'dist');
  const flags = ['-p', 'tsconfig.client.json', '--noCheck', '--singleThreaded', '--outDir', dist];
  execFileSync('node_modules/.bin/tsc', flags, { cwd: ROOT, stdio: 'inherit' });
  execFileSync(process.execPath, ['bin/build-commonjs.js', dist], { cwd: ROOT, stdio: 'inherit' });
}

function clientManifest() {
  const { version, license, author, type, sideEffects, main, peerDependencies, peerDependenciesMeta } = manifest;
  return {
    name: NAME,
    version,
    description: 'The client of Shiplog, with adapters for Keyv, unstorage, Level and express-session',
    license,
    author,
    type,
    sideEffects,
    main,
    exports: withoutServer(manifest.exports),
    typesVersions: { '*': withoutServer(manifest.typesVersions['*']) },
    engines: { node: '>=20.18.0' },
    peerDependencies,
    peerDependenciesMeta,
  };
}

/**
 * Leaves out the two entry points that start a node.
 * @param {object} entryPoints
 */
function withoutServer(entryPoints) {
  const entries = Object.entries(entryPoints);
  return Object.fromEntries(entries.filter(([name]) => !/^(\.\/)?(node|testing)$/.test(name)));
}
