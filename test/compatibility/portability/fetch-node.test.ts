/** `bin/setup` runs in a stand-in for a checkout here, with stand-ins for npm and for the user's Node.js. */
import { execFileSync, spawnSync } from 'node:child_process';
import { hash } from 'node:crypto';
import fs from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { expect } from 'chai';

const ROOT = join(import.meta.dirname, '../../..');

describe("the set-up of a checkout's Node.js", function () {
  this.timeout(30_000);
  let directory: string;

  beforeEach(() => {
    directory = fs.mkdtempSync(join(tmpdir(), 'shiplog setup-'));
    for (const name of ['setup', 'shiplog', 'fetch-node.js']) {
      fs.cpSync(join(ROOT, 'bin', name), join(directory, 'bin', name));
    }
    write('package.json', '{ "type": "module" }');
    for (const path of ['package-lock.json', 'lib/cli/main.ts', 'registry/package/LICENSE']) write(path, '');
    write('registry/package/bin/node', '#!/bin/sh\necho v24.30.0\n');
    execFileSync('tar', ['-czf', 'node-any-24.30.0.tgz', 'package'], { cwd: join(directory, 'registry') });
    const integrity = `sha512-${hash('sha512', fs.readFileSync(tarball()), 'base64')}`;
    const release = { package: 'node-any', version: '24.30.0', integrity };
    write('bin/node-releases.json', JSON.stringify({ [`${process.platform}-${process.arch}`]: release }));
    write(
      'system/npm',
      `#!/bin/sh
      echo $1 >>calls
      [ $1 = ci ] && mkdir -p node_modules/.bin node_modules/better-sqlite3 && exec touch node_modules/.bin/mocha
      for destination; do :; done
      exec cp registry/*.tgz "$destination"`,
    );
    useNode('v20.20.2');
  });
  afterEach(() => fs.rmSync(directory, { recursive: true }));

  it('fetches it once, and leaves nothing else behind', () => {
    expect(run('sh bin/setup && sh bin/setup && node --version').stdout).to.equal('v24.30.0\n');
    expect(npmCalls()).to.deep.equal(['ci', 'pack']);
    expect(fs.readdirSync(join(directory, 'node_modules'))).to.have.members([
      '.bin',
      '.shiplog-setup',
      'better-sqlite3',
      'node',
    ]);
  });

  it('fetches it after a plain `npm ci`', () => {
    expect(
      run('npm ci && sh bin/setup --stamp && sh bin/setup && hash -r && node --version').stdout,
    ).to.equal('v24.30.0\n');
    expect(npmCalls()).to.deep.equal(['ci', 'pack']);
  });

  it('never runs a file with another checksum', () => {
    fs.appendFileSync(tarball(), Buffer.alloc(512));
    const { status, stderr } = run('sh bin/setup');
    expect([status, fs.existsSync(join(directory, 'node_modules/node'))]).to.deep.equal([1, false]);
    expect(stderr).to.match(/node-any@24\.30\.0 has the checksum sha512-\S+, expected sha512-/);
  });

  for (const [obstacle, cause] of [
    ['the registry lacks it', () => fs.rmSync(tarball())],
    ['there is none for the platform', () => write('bin/node-releases.json', '{}')],
  ] as const) {
    it(`goes on with the user's Node.js if ${obstacle}, and does not try at each start`, () => {
      cause();
      useNode('v24.18.1');
      expect(run('sh bin/setup').stderr).to.include('going on with the Node.js on PATH');
      expect(run('sh bin/setup && bin/shiplog')).to.include({ status: 0, stderr: '' });
    });
  }

  it("says what to install if the user's Node.js is too old as well, and tries again at the next start", () => {
    fs.renameSync(tarball(), `${tarball()}.late`);
    const { status, stderr } = run('sh bin/setup');
    expect(status).to.equal(1);
    expect(stderr).to.match(/needs Node\.js 24\.18\.1 or newer, but .* is v20\.20\.2: .* upgrade it/);
    fs.renameSync(`${tarball()}.late`, tarball());
    expect(run('sh bin/setup').status).to.equal(0);
    expect(npmCalls()).to.deep.equal(['ci', 'pack', 'pack']);
  });

  const tarball = (): string => join(directory, 'registry/node-any-24.30.0.tgz');
  const npmCalls = (): string[] => fs.readFileSync(join(directory, 'calls'), 'utf8').trim().split('\n');

  function write(path: string, text: string): void {
    fs.mkdirSync(dirname(join(directory, path)), { recursive: true });
    fs.writeFileSync(join(directory, path), text, { mode: 0o755 });
  }

  function useNode(version: string): void {
    write(
      'system/node',
      `#!/bin/sh\n[ "$1" != --version ] || exec echo ${version}\nexec '${process.execPath}' "$@"\n`,
    );
  }

  /** Runs a command with the PATH that npm gives its scripts. */
  function run(command: string): { status: number | null; stdout: string; stderr: string } {
    const env = { PATH: `${directory}/node_modules/.bin:${directory}/system:/usr/bin:/bin` };
    return spawnSync('sh', ['-c', command], { cwd: directory, env, encoding: 'utf8' });
  }
});
