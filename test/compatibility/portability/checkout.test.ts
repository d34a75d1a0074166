import { execFileSync, spawnSync } from 'node:child_process';
import fs from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect } from 'chai';

const ROOT = join(import.meta.dirname, '../../..');

describe('a checkout', () => {
  const git = (...args: string[]): string => execFileSync('git', args, { cwd: ROOT, encoding: 'utf8' });
  let directory: string;

  beforeEach(() => (directory = fs.mkdtempSync(join(tmpdir(), 'shiplog-checkout-'))));
  afterEach(() => fs.rmSync(directory, { recursive: true }));

  it('by Git for Windows keeps the line ends of scripts, sources and fixtures', () => {
    const files = ['bin/setup', 'lib/cli/main.ts', 'test/fixtures/v0.1/stopped/CURRENT'];
    git('-c', 'core.autocrlf=true', 'checkout-index', `--prefix=${directory}/`, ...files);
    for (const file of files) {
      expect(fs.readFileSync(join(directory, file), 'utf8'), file).not.to.include('\r');
    }
  });

  it('has no paths that Windows forbids, or that differ only in case', () => {
    const paths = git('ls-files', '-z').split('\0');
    expect(paths.filter((path) => /[<>:"\\|?*]/.test(path))).to.deep.equal([]);
    const spellings = Map.groupBy(new Set(paths), (path) => path.toLowerCase());
    expect([...spellings.values()].filter((each) => each.length > 1)).to.deep.equal([]);
  });

  describe('whose own Node.js does not run, as on Alpine', () => {
    const OWN_NODE = 'node_modules/node/bin/node';

    beforeEach(() => {
      for (const name of ['setup', 'shiplog', 'promote']) {
        fs.cpSync(join(ROOT, 'bin', name), join(directory, 'bin', name));
      }
      for (const path of [
        'package-lock.json',
        'bin/node-releases.json',
        'lib/cli/main.ts',
        'node_modules/.bin/mocha',
      ]) {
        write(path, '');
      }
      write('node_modules/better-sqlite3/package.json', '');
      write(OWN_NODE, '#!/lib/no-such-loader\n');
      fs.symlinkSync('../node/bin/node', join(directory, 'node_modules/.bin/node'));
      writeNode('system/node', 'v24.21.0');
      write('system/npm', '#!/bin/sh\nexit 1\n');
    });

    it("runs npm's scripts with the system's Node.js, and does not install again", () => {
      expect(run('sh bin/setup --stamp && sh bin/setup && bin/shiplog cluster').stdout).to.match(
        /^system\/node .*main\.ts cluster\n$/,
      );
      expect(run('command -v node').stdout).to.equal(`${directory}/system/node\n`);
    });

    it("says what to install if the system's Node.js is too old", () => {
      writeNode('system/node', 'v22.1.0');
      const { status, stderr } = run('sh bin/setup --stamp && sh bin/setup');
      expect(status).to.equal(1);
      expect(stderr).to.match(
        /needs Node\.js 24\.18\.1 or newer, but .* is v22\.1\.0: .* does not run here, so upgrade/,
      );
    });

    it('uses its own Node.js again on a system where that runs', () => {
      run('sh bin/setup --stamp');
      writeNode(OWN_NODE, 'v24.21.0');
      expect(run('sh bin/setup && bin/shiplog').stdout).to.match(/^node_modules\/node\/bin\/node /);
    });

    it("follows a link to bin/promote without GNU's readlink", () => {
      write('system/readlink', '#!/bin/sh\n[ "$1" != -f ] && PATH=/usr/bin:/bin exec readlink "$@"\n');
      fs.symlinkSync('../bin/promote', join(directory, 'system/promote'));
      expect(run('sh bin/setup --stamp && promote --yes').stdout).to.match(/main\.ts promote --yes\n$/);
    });

    function write(path: string, text: string): void {
      fs.mkdirSync(join(directory, path, '..'), { recursive: true });
      fs.writeFileSync(join(directory, path), text, { mode: 0o755 });
    }

    /** Writes a stand-in for Node.js, which prints its own path and its arguments. */
    function writeNode(path: string, version: string): void {
      write(path, `#!/bin/sh\nif [ "$1" = --version ]; then echo ${version}; else echo ${path} "$@"; fi\n`);
    }

    /** Runs a command with the PATH that npm gives its scripts. */
    function run(command: string): { status: number | null; stdout: string; stderr: string } {
      const env = { PATH: `${directory}/node_modules/.bin:${directory}/system:/usr/bin:/bin` };
      return spawnSync('sh', ['-c', command], { cwd: directory, env, encoding: 'utf8' });
    }
  });
});
