/** Tests the package in a user's project, where it uses nothing from this checkout except its Node.js. */
import { execFile } from 'node:child_process';
import { globSync } from 'node:fs';
import { readFile, readdir, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { expect } from 'chai';
import { publint } from 'publint';
import { formatMessage } from 'publint/utils';
import packageJson from '../../../package.json' with { type: 'json' };
import { CLUSTER_PORTS, freePort } from '../../support/free-port.ts';
import { withCluster } from './installed-cluster.ts';
import { COMMANDS } from './manual-commands.ts';
import { PROJECT, type UserMachine } from './user-machine.ts';

const run = promisify(execFile);
/** npm 12 is the first major version that refuses git URLs without --allow-git. */
const NPM_12 = 'npm@12.2.3';

export function testInProject(machine: UserMachine): void {
  const { directory, environment } = machine;
  /** The directory of a user's project, in which the package is installed. */
  const home = join(directory, 'home');

  before(() => machine.copyProjectTo(home));

  const installed = (...path: readonly string[]): string => join(home, 'node_modules', ...path);

  it('has what users need, no tests, and nothing that publint finds', async () => {
    expect(await readdir(installed('shiplog'))).to.have.members([
      'ARCHITECTURE.md',
      'CHANGELOG.md',
      'CONTRIBUTING.md',
      'LICENSE',
      'README.md',
      'SECURITY.md',
      'bin',
      'config',
      'dist',
      'docs',
      'examples',
      'lib',
      'node_modules',
      'package.json',
      'test',
    ]);
    // The package has only the documents of these two folders, because the manual links to them.
    const entries = globSync('{lib,test}/**', { cwd: installed('shiplog'), withFileTypes: true });
    expect(entries.filter((entry) => entry.isFile() && !entry.name.endsWith('.md'))).to.deep.equal([]);
    const { messages, pkg } = await publint({ pkgDir: installed('shiplog'), pack: false, strict: true });
    expect(messages.map((message) => formatMessage(message, pkg, { color: false }))).to.deep.equal([]);
  });

  it('does the main job: what is set on the primary is read on the replica', async () => {
    await withInstalledCluster(async (primary, replica, said) => {
      expect(said).to.contain(join(directory, 'share/shiplog/primary'));
      await run('curl', ['-sf', `${primary}/set/key?ack=1`, '-d', 'value=kept']);
      expect((await run('curl', ['-sf', `${replica}/get/key`])).stdout).to.equal('kept');
      expect((await run('curl', ['-sf', `${replica}/console/console/chart.js`])).stdout).to.contain(
        "from './../uplot.js'",
      );
      expect((await run('curl', ['-sf', `${replica}/openapi.json`])).stdout).to.contain('"openapi":"3.1.0"');
    });
  });

  it('gives programs a client, with types', async () => {
    const program = `
      import { ShiplogClient, isShiplogError, openAccess, type ReadValue } from 'shiplog';
      const client = new ShiplogClient({ ...openAccess(), url: process.argv[2]! });
      await client.set('from/a program', 'ö', { ack: 1 });
      const read: ReadValue | undefined = await client.get('from/a program');
      const refusal: unknown = await client.set('from/a program', 'x', { ifPosition: null }).catch((error: unknown) => error);
      console.log(read?.value, isShiplogError(refusal, 'precondition-failed'));
    `;
    await writeFile(join(home, 'program.mts'), program);
    await checkTypes('program.mts', 'es2024');
    await withInstalledCluster(async (primary, replica) => {
      await runManual(primary, replica);
      const { stdout } = await run('node', ['program.mts', primary], { cwd: home, env: environment });
      expect(stdout).to.equal('ö true\n');
    });
  });

  it(`is installed from a git URL by ${NPM_12}, and keeps the data through that upgrade`, async () => {
    const tools = join(directory, 'npm-12');
    await machine.type(`npm install --prefix ${tools} ${NPM_12}`);
    // npm clones the repository, which has no node_modules, and compiles the package in that clone.
    await machine.type(`PATH=${tools}/node_modules/.bin:$PATH ${COMMANDS.gitIntoProject}`, home);
    const { packages } = JSON.parse(await readFile(join(home, 'package-lock.json'), 'utf8')) as {
      readonly packages: Readonly<Record<string, { readonly resolved?: string }>>;
    };
    expect(packages['node_modules/shiplog']?.resolved).to.match(/^git\+file:/);
    await withInstalledCluster(async (primary, replica) => {
      expect((await run('curl', ['-sf', `${replica}/get/key`])).stdout).to.equal('kept');
      await runManual(primary, replica);
    });
  });

  it('names only existing commands in its messages', async () => {
    const port = await freePort(CLUSTER_PORTS);
    const failure = await run(
      installed('.bin/shiplog'),
      ['get', 'key', '--url', `http://127.0.0.1:${port}`],
      { env: environment },
    ).catch((error: { readonly stderr: string }) => error);
    expect(failure.stderr).to.contain('Is a node running there?');
    const { stdout } = await run(installed('.bin/shiplog'), ['promote', '--help'], { env: environment });
    expect(stdout).to.contain('$ shiplog promote http').and.not.contain('bin/promote');
    expect(
      (await run(installed('shiplog/bin/promote'), ['--version'], { env: environment })).stdout,
    ).to.equal(`${packageJson.version}\n`);
  });

  async function checkTypes(file: string, target: string): Promise<void> {
    const types = [
      '--types',
      'node',
      '--typeRoots',
      join(PROJECT, 'node_modules/@types'),
      '--target',
      target,
    ];
    const { stdout } = await run(
      join(PROJECT, 'node_modules/.bin/tsc'),
      ['--strict', '--noEmit', '--module', 'nodenext', ...types, file],
      { cwd: home },
    ).catch((error: { readonly stdout: string }) => expect.fail(error.stdout));
    expect(stdout).to.equal('');
  }

  /** Runs the manual's TypeScript examples as one program, and expects the output in their `// →` comments. */
  async function runManual(primary: string, replica: string): Promise<void> {
    const names = ['use/client', 'use/locks', 'use/embedded-replica', 'reference/client'];
    const pages = await Promise.all(
      names.map((name) => readFile(installed(`shiplog/docs/${name}.md`), 'utf8')),
    );
    const program = [...pages.join('').matchAll(/^```ts\n([\s\S]*?)^```$/gm)]
      .map(([, code]) => code)
      .join('\n');
    await writeFile(
      join(home, 'manual.mts'),
      program.replaceAll(/http:\/\/127\.0\.0\.1:(4455|4466)/g, (_url, port) =>
        port === '4455' ? primary : replica,
      ),
    );
    await checkTypes('manual.mts', 'esnext');
    const { stdout } = await run('node', ['manual.mts'], { cwd: home, env: environment });
    expect(stdout.trimEnd().split('\n')).to.deep.equal(
      [...program.matchAll(/\/\/ → (.*)/g)].map(([, line]) => line),
    );
  }

  /** Runs `shiplog cluster` in a directory that has nothing of the package. */
  function withInstalledCluster(use: Parameters<typeof withCluster>[1]): Promise<void> {
    const cwd = join(directory, 'no-compiler');
    return withCluster({ launcher: installed('.bin/shiplog'), cwd, environment }, use);
  }
}
