/** Packs `shiplog-client`, and uses it on Node.js 20 in a project that has no `shiplog`. */
import { execFile } from 'node:child_process';
import { copyFile, mkdir, readdir, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { expect } from 'chai';
import { publint } from 'publint';
import { TestCluster } from '../../support/cluster.ts';
import { TestCa } from '../../support/test-ca.ts';
import { COMMANDS } from './manual-commands.ts';
import { NODE_20 } from './runtimes.ts';
import { PROJECT, type UserMachine } from './user-machine.ts';

const run = promisify(execFile);
const LIBRARIES = 'keyv@5 abstract-level@3 express-session@1 unstorage@1 @types/node@20.19.43';

export function testClientPackage(machine: UserMachine): void {
  const home = join(machine.directory, 'client-only');
  const installed = join(home, 'node_modules/shiplog-client');
  let packagesAtFirst: readonly string[];

  const outputOf = (program: string, ...args: readonly string[]): Promise<string> =>
    run(program, args, { cwd: home, env: machine.environment }).then(
      ({ stdout }) => stdout,
      ({ stdout, stderr }: { readonly stdout: string; readonly stderr: string }) =>
        expect.fail(stdout + stderr),
    );

  before(async () => {
    await machine.type('npm run pack:client -- --out PATH/TO', machine.checkout);
    await mkdir(home);
    await writeFile(join(home, 'package.json'), '{"private":true}');
    await machine.type(COMMANDS.clientIntoProject, home);
    packagesAtFirst = await readdir(join(home, 'node_modules'));
    await machine.type(`npm install --ignore-scripts ${NODE_20} ${LIBRARIES}`, home);
  });

  it('has no dependency, no server, and nothing that publint finds', async () => {
    expect(packagesAtFirst).to.have.members(['.package-lock.json', 'shiplog-client']);
    expect(await readdir(join(installed, 'dist'))).to.have.members([
      'base',
      'client',
      'commonjs',
      'env',
      'protocol',
    ]);
    expect((await publint({ pkgDir: installed, pack: false, strict: true })).messages).to.deep.equal([]);
  });

  it('has complete types, as ES modules and as CommonJS', async () => {
    const program = `
      import { connect } from 'shiplog-client';
      import { KeyvShiplog } from 'shiplog-client/keyv';
      new KeyvShiplog(connect(''));
      // @ts-expect-error
      const wrong: number = connect('');`;
    const files = ['typed.mts', 'typed.cts'];
    for (const file of files) await writeFile(join(home, file), program);
    const flags = '--noEmit --strict --module node16 --target es2022 --types node'.split(' ');
    expect(await outputOf(join(PROJECT, 'node_modules/.bin/tsc'), ...flags, ...files)).to.equal('');
  });

  it('runs calls, locks, watch and every adapter over TLS on Node.js 20, in both module formats', async () => {
    await copyFile(join(import.meta.dirname, 'client-program.cjs'), join(home, 'program.cjs'));
    const ca = new TestCa(home);
    const { certFile, keyFile } = ca.issue('node');
    const cluster = await TestCluster.create();
    try {
      cluster.tls = { ca: ca.certificate };
      const { url } = await cluster.start('secure', { 'cert-file': certFile, 'key-file': keyFile });
      for (const loader of ['import', 'require']) {
        const args = ['--no-experimental-require-module', 'program.cjs', loader, url, ca.certFile];
        expect(await outputOf('node_modules/node20/bin/node', ...args), loader).to.equal('done\n');
      }
    } finally {
      await cluster.dispose();
    }
  });
}
