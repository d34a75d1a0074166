/**
 * Types the manual's steps for production in a fresh copy of the checkout, on an imitation of a Mac with Apple silicon:
 *
 * - Shiplog's scripts see `darwin` and `arm64` in `process`, and `uname` agrees. npm and the compiler do not, because
 *   their binaries have to run here.
 * - `tar` is BSD's.
 *
 * The Mac's own Node.js is fetched, but can't run here. So the steps go on with the user's.
 */
import { execFile } from 'node:child_process';
import { X509Certificate } from 'node:crypto';
import fs from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { expect } from 'chai';
import manifest from '../../../package.json' with { type: 'json' };
import { linesUnder } from '../../integration/init/production-page.ts';
import { requires } from '../../support/requires.ts';
import { platformOfExecutable } from './executable-kind.ts';

const ROOT = join(import.meta.dirname, '../../..');
const PRELOAD = `if (/(bin\\/(fetch-node|build-(bundle|client|release))\\.js|lib\\/cli\\/main\\.ts)$/.test(process.argv[1] ?? '')) {
  Object.defineProperties(process, { platform: { value: 'darwin' }, arch: { value: 'arm64' } });
}`;
const PROGRAMS = {
  node: `exec '${process.execPath}' "$@"`,
  uname: 'echo Darwin arm64',
  tar: 'exec bsdtar "$@"',
};

describe("the manual's steps for production on an imitated Mac", function () {
  this.timeout(600_000);
  let directory: string;
  let checkout: string;

  before(function () {
    requires(this, 'linux', 'bsdtar');
    directory = fs.mkdtempSync(join(tmpdir(), 'shiplog-mac-'));
    checkout = join(directory, 'my checkout');
    const isSource = (path: string): boolean =>
      !/^\/(node_modules|\.git|test|data|dist)$/.test(path.slice(ROOT.length));
    fs.cpSync(ROOT, checkout, { recursive: true, filter: isSource });
    fs.writeFileSync(join(directory, 'preload.cjs'), PRELOAD);
    for (const [name, script] of Object.entries(PROGRAMS)) {
      fs.writeFileSync(join(directory, name), `#!/bin/sh\n${script}\n`, { mode: 0o755 });
    }
    fs.writeFileSync(
      join(checkout, 'aws-credentials'),
      '[default]\naws_access_key_id=a\naws_secret_access_key=b\n',
    );
  });
  after(() => directory && fs.rmSync(directory, { recursive: true }));

  async function type(commands: string): Promise<string> {
    const path = process.env['PATH']!.split(':').filter((folder) => !folder.includes('node_modules'));
    const env = {
      ...process.env,
      PATH: [directory, ...path].join(':'),
      NODE_OPTIONS: `--require ${directory}/preload.cjs`,
    };
    return (await promisify(execFile)('sh', ['-ec', commands], { cwd: checkout, env })).stdout;
  }

  it('set the checkout up, build a release, and prepare the machines', async () => {
    const commands = ['npm run release', 'mv release/VERSION/* .', ...linesUnder('From a Mac or a checkout')];
    await type(commands.join('\n').replaceAll('VERSION', manifest.version));
    expect(platformOfExecutable(join(checkout, 'node_modules/node/bin/node'))).to.equal('darwin-arm64');

    await type(
      'mkdir server && /bin/tar -xzf shiplog-cluster/node1/shiplog.tgz -C server --strip-components 1',
    );
    const binaries = fs.globSync('server/node_modules/{node/bin/node,**/*.node}', { cwd: checkout });
    expect(binaries.map((path) => platformOfExecutable(join(checkout, path)))).to.deep.equal([
      'linux-x64',
      'linux-x64',
    ]);

    const [ca, first, second] = ['ca', 'node1/node1', 'node2/node2'].map(
      (name) => new X509Certificate(fs.readFileSync(join(checkout, `shiplog-cluster/${name}.pem`))),
    );
    expect([first!.verify(ca!.publicKey), second!.verify(ca!.publicKey)]).to.deep.equal([true, true]);
    expect(first!.subjectAltName, 'LibreSSL rejects a URI without a host')
      .to.include('URI:')
      .and.not.match(/URI:(?!\w+:\/\/\w)/);
    expect(first!.serialNumber).not.to.equal(second!.serialNumber);
  });
});
