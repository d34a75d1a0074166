import { execFile } from 'node:child_process';
import { mkdtempDisposableSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { expect } from 'chai';
import releases from '../../../bin/node-releases.json' with { type: 'json' };
import manifest from '../../../package.json' with { type: 'json' };
import { platformOfExecutable } from './executable-kind.ts';

const SCRIPT = join(import.meta.dirname, '../../../bin/fetch-node.js');

describe('the registry', function () {
  this.timeout(300_000);

  for (const platform of ['linux-x64', 'linux-arm64', 'darwin-x64', 'darwin-arm64'] as const) {
    it(`has a suitable Node.js for ${platform}, with the recorded checksum`, async () => {
      using directory = mkdtempDisposableSync(join(tmpdir(), 'shiplog-node-'));
      // An empty cache makes npm ask the registry.
      const env = { ...process.env, npm_config_cache: join(directory.path, 'cache') };
      await promisify(execFile)(process.execPath, [SCRIPT, directory.path, platform], { env });
      expect(platformOfExecutable(join(directory.path, '.bin/node'))).to.equal(platform);
      const oldest = manifest.engines.node.replace('>=', '');
      expect(releases[platform].version.localeCompare(oldest, 'en', { numeric: true })).to.be.at.least(0);
    });
  }
});
