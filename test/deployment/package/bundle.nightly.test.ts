import { execFile } from 'node:child_process';
import { mkdir, mkdtemp, readFile, rm, symlink, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { expect } from 'chai';
import { Redis } from 'ioredis';
import releases from '../../../bin/node-releases.json' with { type: 'json' };
import packageJson from '../../../package.json' with { type: 'json' };
import { freePort } from '../../support/free-port.ts';
import { BUNDLE_NAME, bundleArchive, unpackBundle } from '../../support/release-bundle.ts';
import { ServerProcess } from '../../support/server-process.ts';
import { withCluster } from './installed-cluster.ts';

const run = promisify(execFile);

describe('the bundle', function () {
  this.timeout(300_000);
  let directory: string;
  let bundle: string;
  /** This folder is the whole PATH. It holds a link to the launcher, and the two tools that it calls. */
  let programs: string;
  let launcher: string;
  let listing: readonly string[];

  before(async () => {
    directory = await mkdtemp(join(tmpdir(), 'shiplog bundle-'));
    bundle = await unpackBundle(directory);
    programs = join(directory, 'programs');
    launcher = join(programs, 'shiplog');
    await mkdir(programs);
    await symlink(join(bundle, 'bin/shiplog'), launcher);
    for (const tool of ['dirname', 'readlink']) await symlink(`/usr/bin/${tool}`, join(programs, tool));
    const { stdout } = await run('tar', ['--numeric-owner', '-tvf', await bundleArchive()], {
      maxBuffer: Infinity,
    });
    listing = stdout.trim().split('\n');
  });
  after(() => rm(directory, { recursive: true, force: true }));

  it('is one folder that root owns and everybody can read', () => {
    for (const line of listing) {
      expect(line)
        .to.match(/^.(rwxr-xr-x|rw-r--r--) 0\/0 /)
        .and.contain(` ${BUNDLE_NAME}/`);
    }
  });

  it('holds the production dependencies, and no others', () => {
    const isHeld = (name: string): boolean => listing.some((line) => line.endsWith(`/node_modules/${name}/`));
    expect(Object.keys(packageJson.dependencies).filter((name) => !isHeld(name))).to.deep.equal([]);
    expect(Object.keys(packageJson.devDependencies).filter(isHeld)).to.deep.equal([]);
  });

  it("has the checkout's version of Node.js, with its licence", async () => {
    const { stdout } = await run(join(bundle, 'node_modules/.bin/node'), ['--version']);
    expect(stdout).to.equal(`v${releases[`linux-${process.arch as 'x64' | 'arm64'}`].version}\n`);
    expect(await readFile(join(bundle, 'node_modules/node/LICENSE'), 'utf8')).to.contain(
      'Node.js is licensed',
    );
  });

  it('has the licences of packages that are published without one', async () => {
    const licenseOf = (name: string): Promise<string> =>
      readFile(join(bundle, 'node_modules', name, 'LICENSE'), 'utf8');
    expect(await licenseOf('koa-compose')).to.contain('MIT License');
    expect(await licenseOf('@aws-sdk/nested-clients')).to.contain('Apache License');
    expect(await licenseOf('@aws-sdk/credential-provider-http')).to.contain('Apache License');
  });

  it('runs a pair, the console and the gateway with Lua, without Node.js on the PATH', async () => {
    const environment = { PATH: programs, HOME: directory };
    await withCluster({ launcher, cwd: directory, environment }, async (primary, replica) => {
      for (const path of ['console/console/main.js', 'console/uplot.js', 'openapi.json']) {
        expect((await fetch(`${replica}/${path}`)).status, path).to.equal(200);
      }
      const port = await freePort();
      const gateway = await ServerProcess.start({
        command: ['env', '-i', `PATH=${programs}`, launcher, 'redis', `--port=${port}`, `--url=${primary}`],
        isReady: (output) => output.includes('listens at'),
      });
      const redis = new Redis(port, '127.0.0.1');
      try {
        expect(await redis.eval("return redis.call('set', KEYS[1], 6 * 7)", 1, 'answer')).to.equal('OK');
      } finally {
        redis.disconnect();
        await gateway.kill();
      }
      await run(join(bundle, 'bin/promote'), [replica, '--yes'], { env: environment });
      expect(await (await fetch(`${replica}/get/redis/0/answer`)).text()).to.equal('42');
    });
  });

  it('says so if its Node.js does not run on this machine', async () => {
    const node = join(bundle, 'node_modules/node/bin/node');
    await rm(node);
    await writeFile(node, '#!/bin/sh\nexit 126\n', { mode: 0o755 });
    const said = await run(launcher, ['--version'], { env: { PATH: programs } }).catch(String);
    expect(said).to.contain("this bundle's Node.js does not run here");
  });
});
