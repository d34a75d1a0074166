import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { existsSync, mkdtempSync, readFileSync, readdirSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect } from 'chai';
import { connect } from '../../lib/client/index.ts';
import { type TestStoreOptions, startTestStore } from '../../lib/testing/test-store.ts';
import { rejectionOf } from '../env/rejection.ts';
import { eventually } from '../support/cluster.ts';
import { effort } from '../support/effort.ts';

const ENTRY = join(import.meta.dirname, '../../lib/testing/test-store.ts');

describe('a test store', () => {
  const originalVariables = { ...process.env };
  /** Holds the tests' own files. */
  let directory: string;
  /** The stores create their data directories here. */
  let temporary: string;

  beforeEach(() => {
    directory = mkdtempSync(join(tmpdir(), 'shiplog-testing-'));
    temporary = mkdtempSync(join(directory, 'tmp-'));
    process.env['TMPDIR'] = temporary;
  });
  afterEach(async () => {
    for (const name of ['TMPDIR', 'NODE_OPTIONS', 'SHIPLOG_PORT']) {
      if (name in originalVariables) process.env[name] = originalVariables[name];
      else delete process.env[name];
    }
    await eventually(() => readdirSync(temporary).length === 0);
    rmSync(directory, { recursive: true });
  });

  /** Writes a script to pass as `execPath`. The script notes its pid, and then runs the shell commands. */
  function wrapper(commands = `exec '${process.execPath}' "$@"`): string {
    const path = join(directory, 'node');
    writeFileSync(path, `#!/bin/sh\necho $$ >'${directory}/pid'\n${commands}\n`, { mode: 0o755 });
    return path;
  }
  const wrapperPid = (): number => Number(readFileSync(join(directory, 'pid'), 'utf8'));

  it('is a node of its own, and is gone when its block ends', async () => {
    let urls: readonly string[];
    {
      const stores = await Promise.all([startTestStore(), startTestStore()]);
      await using one = stores[0];
      await using other = stores[1];
      urls = [one.url, other.url];
      await one.set('key', 'value');
      expect([await connect(one.url).get('key'), await other.get('key')]).to.deep.equal(['value', undefined]);
      expect(existsSync(join(one.dataDir, 'node.json'))).to.equal(true);
    }
    expect(readdirSync(temporary)).to.deep.equal([]);
    for (const url of urls) await rejectionOf(fetch(url));
  });

  it('closes twice, ends an open watch, and refuses later calls at once', async () => {
    const db = await startTestStore({ timeout: '1h' });
    const connected = Promise.withResolvers<string>();
    const watching = rejectionOf(db.watch({ onPosition: connected.resolve }).next());
    await connected.promise;
    await Promise.all([db.close(), db.close()]);
    for (const error of [
      await watching,
      await rejectionOf(db.get('k')),
      await rejectionOf(db.set('k', '')),
    ]) {
      expect(error).to.include({ code: 'stopping', message: 'the test store is closed' });
    }
  });

  it("takes a node's options and a token, but not the environment's options", async () => {
    const [tokenFile, token] = [join(directory, 'tokens'), 'w'.repeat(32)];
    writeFileSync(tokenFile, `client-write ${token}\n`, { mode: 0o600 });
    Object.assign(process.env, { NODE_OPTIONS: '--require ./missing.cjs', SHIPLOG_PORT: 'wrong' });
    await using db = await startTestStore({ tokenFile, token, ackDefault: 'memory' });
    expect(await db.set('key', '')).to.include({ ack: 'memory' });
    expect(await rejectionOf(connect(db.url).get('key'))).to.include({ code: 'token-required' });
  });

  it('says that its node was killed, and removes the data', async () => {
    await using db = await startTestStore({ execPath: wrapper(), timeout: '1h' });
    process.kill(wrapperPid(), 'SIGKILL');
    await eventually(() => !existsSync(db.dataDir));
    expect((await rejectionOf(db.get('key'))).message).to.equal("the test store's node ended with SIGKILL");
  });

  it('closes although its node is frozen', async () => {
    const db = await startTestStore({ execPath: wrapper() });
    process.kill(wrapperPid(), 'SIGSTOP');
    await db.close();
    expect(existsSync(db.dataDir)).to.equal(false);
  });

  it('starts beside several others', async () => {
    const length = effort({ quick: 4, full: 12 });
    const stores = await Promise.all(Array.from({ length }, () => startTestStore()));
    const counts = await Promise.all(stores.map((db) => db.incr('count')));
    await Promise.all(stores.map((db) => db.close()));
    expect(counts).to.deep.equal(stores.map(() => 1n));
  });

  describe('that cannot start', () => {
    const wrong: readonly (readonly [string, () => unknown, RegExp])[] = [
      ['an unknown option', () => ({ ackDefualt: 1 }), /ackDefualt.*ackDefault/],
      ['a wrong value', () => ({ cacheBytes: 'much' }), /options: cacheBytes.*much/],
      ['a wrong timeout', () => ({ timeout: 'soon' }), /soon/],
      ['a port', () => ({ port: 4455 }), /takes no port/],
      ['a directory', () => ({ dataDir: directory }), /takes no dataDir/],
      ['a callback as its options', () => () => {}, /got function/],
      ['a missing program', () => ({ execPath: join(directory, 'none') }), /can't run .*none.*ENOENT/],
      ['a crash', () => ({ execPath: wrapper('echo broken >&2; exit 3') }), /exit code 3\nbroken/],
    ];
    for (const [title, options, message] of wrong) {
      it(`names ${title}`, async () => {
        const error = await rejectionOf(startTestStore(options() as TestStoreOptions));
        expect(error.name).to.equal('ShiplogError');
        expect(error.message).to.match(message);
        expect(readdirSync(temporary)).to.deep.equal([]);
      });
    }

    it('names a temporary directory that is missing', async () => {
      process.env['TMPDIR'] = join(directory, 'missing');
      expect((await rejectionOf(startTestStore())).message).to.match(/ENOENT.*missing/);
    });
  });

  describe('leaves no process and no file when the test process', () => {
    function run(code: string): ChildProcess {
      const program = `
        import { startTestStore } from ${JSON.stringify(ENTRY)};
        const starting = startTestStore({ execPath: ${JSON.stringify(wrapper())} });
        ${code}`;
      return spawn(process.execPath, ['--input-type=module', '-e', program], {
        stdio: ['ignore', 'pipe', 'inherit'],
        detached: true,
      });
    }

    async function expectNodeGone(): Promise<void> {
      // An orphan stays in /proc until it is reaped, but its command line is empty once it has exited.
      const commandLine = `/proc/${wrapperPid()}/cmdline`;
      await eventually(() => !existsSync(commandLine) || readFileSync(commandLine).length === 0);
      expect(readdirSync(temporary)).to.deep.equal([]);
    }

    it('forgets to close it', async () => {
      const [code] = await once(run("await (await starting).set('key', '');"), 'exit');
      expect(code).to.equal(0);
      await expectNodeGone();
    });

    it('is killed with its whole process group', async () => {
      const tests = run("await starting; console.log('started'); setInterval(() => {}, 1000);");
      await once(tests.stdout!, 'data');
      expect(readdirSync(temporary)).to.have.length(1);
      process.kill(-tests.pid!, 'SIGKILL');
      await expectNodeGone();
    });

    it('is killed while the store starts', async () => {
      const tests = run('await starting; setInterval(() => {}, 1000);');
      await eventually(() => readdirSync(temporary).length === 1);
      tests.kill('SIGKILL');
      await expectNodeGone();
    });
  });
});
