// @ts-check
/** Writes all files of a release into a new directory: both bundles, the npm packages, the chart, and SHA256SUMS. */
import { execFileSync } from 'node:child_process';
import { hash } from 'node:crypto';
import fs from 'node:fs';
import { dirname, join, resolve } from 'node:path';
import { program } from 'commander';
import { create as createTar } from 'tar';
import { messageOf } from '../lib/base/errors.ts';
import manifest from '../package.json' with { type: 'json' };

const ROOT = resolve(import.meta.dirname, '..');

const options = program
  .name('npm run release --')
  .option('--out <directory>', 'the directory to create', `release/${manifest.version}`)
  .option('--image <repository>', "the chart's default image, such as registry.example.com/shiplog", 'shiplog')
  .parse()
  .opts();
const out = resolve(options.out);
if (fs.existsSync(out)) program.error(`shiplog: ${out} exists already: remove it, or name another with --out`);

fs.mkdirSync(dirname(out), { recursive: true });
// The directory gets its name only when it is complete.
const staging = fs.mkdtempSync(`${out}.partial-`);
try {
  addChart();
  for (const arch of ['x64', 'arm64']) run(process.execPath, 'bin/build-bundle.js', '--arch', arch, '--out', staging);
  run(process.execPath, 'bin/build-client.js', '--out', staging);
  run('npm', 'pack', '--loglevel=error', '--pack-destination', staging);
  addChecksums();
  fs.chmodSync(staging, 0o755);
  fs.renameSync(staging, out);
  for (const file of fs.readdirSync(out)) console.log(join(out, file));
} catch (error) {
  console.error(`shiplog: no release was written: ${messageOf(error)}`);
  process.exitCode = 1;
} finally {
  fs.rmSync(staging, { recursive: true, force: true });
}

/**
 * @param {string} command
 * @param {string[]} args
 */
function run(command, ...args) {
  execFileSync(command, args, { cwd: ROOT, stdio: ['ignore', 'ignore', 'inherit'] });
}

/** `helm package` would give the chart the file name of the npm package. */
function addChart() {
  const chart = join(staging, 'shiplog');
  fs.cpSync(join(ROOT, 'config/helm/shiplog'), chart, { recursive: true });
  const valuesFile = join(chart, 'values.yaml');
  const values = fs.readFileSync(valuesFile, 'utf8');
  const image = `  repository: ${JSON.stringify(options.image)}`;
  fs.writeFileSync(valuesFile, values.replace(/^ {2}repository: shiplog$/m, () => image));
  const file = join(staging, `shiplog-chart-${manifest.version}.tgz`);
  createTar({ file, cwd: staging, sync: true, gzip: true, portable: true, strict: true, noMtime: true }, ['shiplog']);
  fs.rmSync(chart, { recursive: true });
}

/** Writes the format that `sha256sum --check` reads. */
function addChecksums() {
  const files = fs.readdirSync(staging).sort();
  const lines = files.map((file) => `${hash('sha256', fs.readFileSync(join(staging, file)))}  ${file}\n`);
  fs.writeFileSync(join(staging, 'SHA256SUMS'), lines.join(''));
}
