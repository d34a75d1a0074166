/**
 * Uses the files of `npm run release` outside the checkout. The release workflow sets `TEST_RELEASE` to the directory
 * that it will publish, and `TEST_IMAGE` to the image that the chart has to name.
 */
import { execFile } from 'node:child_process';
import { cp, mkdir, mkdtemp, readFile, readdir, rename, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { promisify } from 'node:util';
import { gunzipSync } from 'node:zlib';
import { expect } from 'chai';
import packageJson from '../../../package.json' with { type: 'json' };
import { BUNDLE_NAME } from '../../support/release-bundle.ts';
import { requires } from '../../support/requires.ts';
import { withCluster } from './installed-cluster.ts';

const run = promisify(execFile);
const ROOT = resolve(import.meta.dirname, '../../..');
const { version } = packageJson;
const { TEST_RELEASE, TEST_IMAGE = 'registry.example.com/shop/shiplog' } = process.env;

describe('the files of a release', function () {
  this.timeout(900_000);
  let scratch: string;
  let release: string;

  before(async function () {
    requires(this, 'linux');
    scratch = await mkdtemp(join(tmpdir(), 'shiplog release-'));
    release = resolve(TEST_RELEASE ?? join(scratch, 'files'));
    if (TEST_RELEASE !== undefined) return;
    // `npm pack` writes dist/, so the build needs a copy. It also has another path and other times than the checkout.
    const checkout = join(scratch, 'checkout');
    const unneeded = ['.git', 'data', 'release', 'node_modules/.cache'].map((path) => join(ROOT, path));
    const isNeeded = (path: string): boolean => !unneeded.includes(path);
    await cp(ROOT, checkout, { recursive: true, verbatimSymlinks: true, filter: isNeeded });
    const build = 'umask 077 && npm run release -- --out "$0" --image "$1"';
    await run('sh', ['-c', build, release, TEST_IMAGE], { cwd: checkout });
  });
  after(() => rm(scratch, { recursive: true, force: true }));

  /** Returns the unpacked bundle, which has a new name. */
  async function unpack(name: string): Promise<string> {
    await run('tar', ['-xzf', join(release, `${BUNDLE_NAME}.tar.gz`), '-C', scratch]);
    await rename(join(scratch, BUNDLE_NAME), join(scratch, name));
    return join(scratch, name);
  }

  async function expectBundleIn(file: string): Promise<void> {
    const bundle = gunzipSync(await readFile(join(release, `${BUNDLE_NAME}.tar.gz`)));
    expect(gunzipSync(await readFile(file)).equals(bundle), `${file} has the bundle's content`).to.equal(
      true,
    );
  }

  function runReadmeCalls(launcher: string): Promise<void> {
    const environment = { PATH: process.env['PATH'], HOME: join(launcher, '../../home') };
    return withCluster({ launcher, cwd: scratch, environment }, async (primary, replica) => {
      const body = new URLSearchParams({ value: 'val1' });
      expect(await (await fetch(`${replica}/set/key1`, { method: 'POST', body })).text()).to.equal('OK');
      for (const url of [primary, replica]) {
        expect(await (await fetch(`${url}/get/key1`)).text()).to.equal('val1');
      }
    });
  }

  it('are both bundles, both npm packages and the chart, with their checksums', async () => {
    const files = [
      `shiplog-${version}-linux-arm64.tar.gz`,
      `shiplog-${version}-linux-x64.tar.gz`,
      `shiplog-${version}.tgz`,
      `shiplog-chart-${version}.tgz`,
      `shiplog-client-${version}.tgz`,
    ];
    expect(await readdir(release)).to.have.members([...files, 'SHA256SUMS']);
    const { stdout } = await run('sha256sum', ['--check', '--strict', 'SHA256SUMS'], { cwd: release });
    expect(stdout).to.equal(files.map((file) => `${file}: OK\n`).join(''));
  });

  it('have the same bundles as another build', async () => {
    const again = join(scratch, 'again');
    for (const arch of ['x64', 'arm64']) {
      await run(process.execPath, ['bin/build-bundle.js', '--arch', arch, '--out', again], { cwd: ROOT });
      // On another processor, zlib may compress the same content differently.
      const contentIn = async (directory: string): Promise<Buffer> => {
        const bytes = await readFile(join(directory, `shiplog-${version}-linux-${arch}.tar.gz`));
        return TEST_RELEASE === undefined ? bytes : gunzipSync(bytes);
      };
      expect((await contentIn(again)).equals(await contentIn(release)), arch).to.equal(true);
    }
  });

  it("run the README's calls from the bundle", async () => {
    await runReadmeCalls(join(await unpack('serving'), 'bin/shiplog'));
  });

  it("run the README's calls from the npm package, and have a client that loads", async () => {
    const project = join(scratch, 'project');
    await mkdir(project);
    await writeFile(join(project, 'package.json'), '{}');
    const packages = [`shiplog-${version}.tgz`, `shiplog-client-${version}.tgz`];
    await run('npm', ['install', '--no-audit', ...packages.map((file) => join(release, file))], {
      cwd: project,
    });
    await runReadmeCalls(join(project, 'node_modules/.bin/shiplog'));
    const program = "typeof require('shiplog-client').connect";
    expect((await run(process.execPath, ['-p', program], { cwd: project })).stdout).to.equal('function\n');
  });

  it('have a chart that installs the image of this release', async function () {
    requires(this, 'helm');
    const chart = join(release, `shiplog-chart-${version}.tgz`);
    const { stdout } = await run('helm', ['template', chart, '--kube-version', '1.34.0']);
    expect(stdout).to.include(`${TEST_IMAGE}:${version}`);
  });

  describe('`shiplog init` from an unpacked bundle', () => {
    let bundle: string;
    const init = (...words: readonly string[]): Promise<unknown> =>
      run('bin/shiplog', ['init', ...words], { cwd: bundle, env: { PATH: '/usr/bin:/bin' } });

    before(async () => {
      bundle = await unpack('operator');
      for (const file of ['aws-credentials', 'config/own.key']) await writeFile(join(bundle, file), 'secret');
      await init('10.0.0.1', '10.0.0.2', '--manual-failover');
    });

    it("gives each machine that bundle, without the user's own files", async () => {
      for (const folder of ['node1', 'node2', 'client']) {
        await expectBundleIn(join(bundle, 'shiplog-cluster', folder, 'shiplog.tgz'));
      }
    });

    it('prefers a named package, and upgrades to the bundle', async () => {
      const named = join(release, `shiplog-${version}.tgz`);
      const given = join(bundle, 'other/node1/shiplog.tgz');
      await init('10.0.0.1', '--dir', 'other', '--package', named);
      expect((await readFile(given)).equals(await readFile(named))).to.equal(true);
      await init('upgrade', '--dir', 'other');
      await expectBundleIn(given);
    });

    it('names a file that the bundle has lost, and writes nothing', async () => {
      await rm(join(bundle, 'docs/openapi.yaml'));
      const said = await init('10.0.0.1', '--dir', 'incomplete').catch(String);
      expect(said).to.include('docs/openapi.yaml').and.include('unpack it again');
      expect(await readdir(bundle)).not.to.include('incomplete');
    });
  });
});
