/** Loads the packed package with the runtimes, test runners, compilers and bundlers that programs use. */
import { execFile } from 'node:child_process';
import { mkdir, readFile, readdir, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { expect } from 'chai';
import { type BuildOptions, build } from 'esbuild';
import packageJson from '../../../package.json' with { type: 'json' };
import { TestCluster, eventually } from '../../support/cluster.ts';
import { PROJECT, type UserMachine } from './user-machine.ts';

const run = promisify(execFile);
export const NODE_20 = `node20@npm:node-linux-${process.arch}@20.20.2`;
const TOOLS = [
  NODE_20,
  'jest@30.5.2',
  'jest-environment-jsdom@30.5.2',
  'vitest@3.2.7',
  'typescript@5.9.3',
  '@types/node@20.19.43',
  '@types/express-session@1',
  'abstract-level@3',
  'express-session@1',
  'unstorage@1',
];
const ENTRIES = Object.keys(packageJson.exports)
  .filter((path) => path !== './package.json')
  .map((path) => path.replace('.', 'shiplog'));
const NODE_24 = process.execPath;
/** The test runners' default of 5 s is too short to start a node on a busy machine. */
const TEST_TIMEOUT = '--testTimeout=120000';
const JEST = ['node_modules/jest/bin/jest.js', '--no-watchman', '--cacheDirectory=jest-cache', TEST_TIMEOUT];

export function testRuntimes(machine: UserMachine): void {
  const { directory, environment } = machine;
  /** The directory of a user's project, in which the package is installed. */
  const home = join(directory, 'runtimes');
  /** The test stores create their data directories here. */
  const temporary = join(directory, 'tmp');
  const node20 = join(home, 'node_modules/node20/bin/node');

  before(async () => {
    await mkdir(temporary);
    await machine.copyProjectTo(home);
    await machine.type(`npm install --ignore-scripts ${TOOLS.join(' ')}`, home);
  });
  afterEach(() =>
    eventually(async () => !(await readdir(temporary)).some((name) => name.startsWith('shiplog'))),
  );

  /** Runs Node.js in the user's project, and returns its output. A failure shows both of its streams. */
  async function outputOf(node: string, ...args: readonly string[]): Promise<string> {
    const env = { ...environment, TMPDIR: temporary, NO_COLOR: '1', FORCE_COLOR: undefined };
    const { stdout, stderr } = await run(node, args, { cwd: home, env }).catch(
      (error: { readonly stdout: string; readonly stderr: string }) =>
        expect.fail(error.stdout + error.stderr),
    );
    return (stdout + stderr).trim();
  }
  const evaluate = (node: string, code: string): Promise<string> =>
    outputOf(node, '--input-type=module', '-e', code);
  const save = (name: string, text: string): Promise<void> => writeFile(join(home, name), text);

  /** Returns the example of docs/use/test-store.md that contains `word`. */
  async function exampleWith(word: string): Promise<string> {
    const page = await readFile(join(PROJECT, 'docs/use/test-store.md'), 'utf8');
    return [...page.matchAll(/^```js\n([\s\S]*?)^```$/gm)].find(([, code]) => code!.includes(word))![1]!;
  }

  describe('on Node.js 20', () => {
    it('has the same exports as on Node.js 24, as ES modules and as CommonJS', async () => {
      const listing = (load: string): string => `(async () => {
        for (const entry of ${JSON.stringify(ENTRIES)}) console.log(Object.keys(await ${load}(entry)).sort());
      })()`;
      const expected = await outputOf(NODE_24, '-e', listing('import'));
      expect(expected).to.contain('ShiplogClient').and.contain('startTestStore');
      expect(await outputOf(node20, '-e', listing('import'))).to.equal(expected);
      const asCommonJs = ['--no-experimental-require-module', '-e', listing('require')];
      expect(await outputOf(node20, ...asCommonJs)).to.equal(expected);
    });

    it('runs both clients against a test store', async () => {
      const program = `
        import { ShiplogClient, connect, openAccess } from 'shiplog';
        import { startTestStore } from 'shiplog/testing';
        const db = await startTestStore({ execPath: ${JSON.stringify(NODE_24)} });
        const node = new ShiplogClient({ ...openAccess(), url: db.url });
        await node.set('key', 'value');
        const lock = await db.lock('job');
        await lock.release();
        for await (const { key } of db.watch({ prefix: 'key', initial: true })) {
          console.log(await connect(db.url).get(key), await db.incr('count'), (await node.status()).role);
          break;
        }
        await db.close();`;
      expect(await evaluate(node20, program)).to.equal('value 1n primary');
    });

    it('trusts a CA of its own', async () => {
      const cluster = await TestCluster.create();
      try {
        const [certFile, keyFile] = [join(directory, 'cert.pem'), join(directory, 'key.pem')];
        const request =
          'req -x509 -newkey rsa:2048 -nodes -subj /CN=test -addext subjectAltName=IP:127.0.0.1';
        await run('openssl', [...request.split(' '), '-out', certFile, '-keyout', keyFile]);
        const ca = await readFile(certFile, 'utf8');
        cluster.tls = { ca };
        const { url } = await cluster.start('secure', { 'cert-file': certFile, 'key-file': keyFile });
        const program = `
          import { ShiplogClient, openAccess } from 'shiplog';
          const node = new ShiplogClient({ ...openAccess(${JSON.stringify({ ca })}), url: '${url}' });
          console.log((await node.status()).role);`;
        expect(await evaluate(node20, program)).to.equal('primary');
      } finally {
        await cluster.dispose();
      }
    });

    it('says that a node needs a later version', async () => {
      const program = `
        import { openReplica } from 'shiplog/node';
        import { startTestStore } from 'shiplog/testing';
        const show = ({ code, message }) => console.log(code, message);
        await openReplica({ follow: 'http://127.0.0.1:1', dataDir: 'never' }).catch(show);
        await startTestStore().catch(show);`;
      const [replica, store] = (await evaluate(node20, program)).split('\n');
      expect(replica).to.match(/^bad-config .*needs Node.js 24.* is v20.*use connect/);
      expect(store).to.match(/^bad-config .*needs Node.js 24.* is v20.*execPath/);
    });
  });

  it('gives require and import the same classes', async () => {
    const program =
      "import('shiplog').then(({ Client }) => console.log(Client === require('shiplog').Client))";
    expect(await outputOf(NODE_24, '-e', program)).to.equal('true');
  });

  it("runs the manual's example with node:test", async () => {
    await save('manual.node.mjs', await exampleWith('node:test'));
    expect(await outputOf(NODE_24, '--test', 'manual.node.mjs')).to.contain('pass 1');
  });

  for (const pool of ['forks', 'threads']) {
    it(`runs the manual's example with Vitest, in ${pool}`, async () => {
      await save('manual.spec.mjs', (await exampleWith('node:test')).replace('node:test', 'vitest'));
      const vitest = [
        'node_modules/vitest/vitest.mjs',
        'run',
        `--pool=${pool}`,
        TEST_TIMEOUT,
        '--hookTimeout=120000',
      ];
      expect(await outputOf(NODE_24, ...vitest, 'manual.spec')).to.match(/Tests +1 passed/);
    });
  }

  describe('in Jest', () => {
    it("runs the manual's example, and lets Jest exit", async () => {
      await save('manual.test.js', await exampleWith('beforeAll'));
      const said = await outputOf(NODE_24, ...JEST, '--detectOpenHandles', 'manual.test');
      expect(said)
        .to.match(/Tests: +1 passed/)
        .and.not.contain('open handle');
    });

    it('has every entry point, with one set of error classes, also under fake timers', async () => {
      await save(
        'entries.test.js',
        `const { PreconditionFailed, ShiplogClient, openAccess } = require('shiplog');
        const { startTestStore } = require('shiplog/testing');
        test('loads', () => ${JSON.stringify(ENTRIES)}.forEach((entry) => require(entry)));
        test('has an embedded replica', async () => {
          const db = await startTestStore();
          await db.set('key', 'value');
          const local = await require('shiplog/node').openReplica({ follow: db.url, dataDir: 'jest-replica' });
          expect(await local.get('key')).toBe('value');
          await local.set('other', 'ö');
          expect(await local.get('other')).toBe('ö');
          await expect(local.set('key', '', { ifPosition: null })).rejects.toThrow(PreconditionFailed);
          expect((await fetch(local.url + '/console/console/main.js')).status).toBe(200);
          expect((await new ShiplogClient({ ...openAccess(), url: local.url }).status()).role).toBe('replica');
          await local.close();
          await db.close();
        });
        test('starts and closes a store under fake timers', async () => {
          jest.useFakeTimers();
          await (await startTestStore()).close();
        });`,
      );
      const said = await outputOf(NODE_24, ...JEST, 'entries.test');
      expect(said).to.match(/Tests: +3 passed/);
    });

    it('loads the portable client in jsdom with text codecs, and says that fetch is missing', async () => {
      await save(
        'jsdom.test.js',
        `const { TextDecoder, TextEncoder } = require('node:util');
        Object.assign(globalThis, { TextDecoder, TextEncoder });
        test('loads', () => expect(require('shiplog').connect).toBeInstanceOf(Function));
        test('says why', () => expect(require('shiplog/testing').startTestStore()).rejects.toThrow('jsdom'));`,
      );
      expect(await outputOf(NODE_24, ...JEST, '--env=jsdom', 'jsdom.test')).to.match(/Tests: +2 passed/);
    });
  });

  for (const module of ['commonjs', 'node16']) {
    it(`has types for TypeScript 5 with the module setting ${module}`, async () => {
      await save(
        'typed.ts',
        `import { type Client, ShiplogClient, openAccess } from 'shiplog';
        import { connect } from 'shiplog/client';
        import { KeyvShiplog } from 'shiplog/keyv';
        import { ShiplogLevel } from 'shiplog/level';
        import { openReplica } from 'shiplog/node';
        import { ShiplogStore } from 'shiplog/session';
        import { startTestStore } from 'shiplog/testing';
        import driver from 'shiplog/unstorage';
        const asClient = (): Promise<Client> => openReplica({ follow: '', dataDir: '' });
        // @ts-expect-error
        const wrong = (): number => connect('');
        async function main(): Promise<void> {
          await using db = await startTestStore({ ackDefault: 'local' });
          await new KeyvShiplog(db).set('key', 'value');
          const { role } = await new ShiplogClient({ ...openAccess(), url: db.url }).status();
          console.log(await db.count(), role, typeof driver, typeof ShiplogLevel, typeof ShiplogStore);
        }
        void main();`,
      );
      const flags = [
        '--strict',
        '--esModuleInterop',
        '--skipLibCheck',
        '--target',
        'es2022',
        '--types',
        'node',
      ];
      await outputOf(NODE_24, 'node_modules/typescript/bin/tsc', ...flags, '--module', module, 'typed.ts');
      expect(await outputOf(NODE_24, '--no-experimental-require-module', 'typed.js')).to.equal(
        '1 primary function function function',
      );
    });
  }

  const targets: Readonly<Record<string, BuildOptions>> = {
    browsers: { platform: 'browser' },
    'Cloudflare Workers': { platform: 'neutral', conditions: ['workerd'] },
    "Vercel's edge runtime": { platform: 'neutral', conditions: ['edge-light'] },
  };
  for (const [name, options] of Object.entries(targets)) {
    it(`is bundled for ${name} without any module of Node.js`, async () => {
      const stdin = { contents: "export * from 'shiplog';", resolveDir: home };
      const settings = { stdin, bundle: true, format: 'esm', write: false, metafile: true } as const;
      const { metafile } = await build({ ...options, ...settings });
      const [output] = Object.values(metafile.outputs);
      expect(output!.imports).to.deep.equal([]);
      expect(output!.exports).to.include('connect');
    });
  }
}
