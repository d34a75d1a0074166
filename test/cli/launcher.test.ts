import { execFileSync, spawnSync } from 'node:child_process';
import { copyFileSync, mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect } from 'chai';
import { LAUNCHER } from '../support/program.ts';

describe('bin/shiplog, as an installed package', () => {
  let directory: string;
  let launcher: string;

  before(() => {
    directory = mkdtempSync(join(tmpdir(), 'shiplog-launcher-'));
    launcher = join(directory, 'shiplog/bin/shiplog');
    mkdirSync(join(directory, 'shiplog/bin'), { recursive: true });
    copyFileSync(LAUNCHER, launcher);
  });
  after(() => rmSync(directory, { recursive: true }));

  /** With a system Node.js that says it is this version, and nothing else. */
  function start(version: string): {
    readonly status: number | null;
    readonly stdout: string;
    readonly stderr: string;
  } {
    writeFileSync(
      join(directory, 'node'),
      `#!/bin/sh\nif [ "$1" = --version ]; then echo ${version}; else echo "$@"; fi\n`,
      { mode: 0o755 },
    );
    return spawnSync(launcher, ['get', 'key'], {
      encoding: 'utf8',
      env: { PATH: `${directory}:/usr/bin:/bin` },
    });
  }

  for (const version of ['v24.18.1', 'v24.21.0', 'v26.0.0', 'v27.1.0-nightly2027']) {
    it(`starts what was compiled with Node.js ${version}`, () => {
      expect(start(version).stdout).to.match(/ \S+\/shiplog\/dist\/cli\/main\.js get key\n$/);
    });
  }

  // Up to 24.18.0, headers beyond the limit are dropped, and a condition with them.
  for (const version of ['v20.20.2', 'v24.9.9', 'v24.18.0', 'nothing']) {
    it(`refuses Node.js ${version}, and says what it needs`, () => {
      const { status, stderr } = start(version);
      expect(status).to.equal(1);
      expect(stderr).to.equal(
        `shiplog: needs Node.js 24.18.1 or newer, but ${directory}/node is ${version}: ` +
          `upgrade it (https://nodejs.org)\n`,
      );
    });
  }

  it('is a script that any shell reads', () => {
    execFileSync('sh', ['-n', LAUNCHER]);
  });
});
