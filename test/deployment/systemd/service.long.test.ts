/** Runs a node and a gateway with the units' reload commands. A file stands in for the journal. */
import { type ChildProcess, spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { closeSync, fstatSync, mkdtempSync, openSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { rootCertificates } from 'node:tls';
import { expect } from 'chai';
import { freePort } from '../../support/free-port.ts';
import { LAUNCHER } from '../../support/program.ts';
import { until } from '../../support/until.ts';
import { UNIT_PATH, settingsNamed } from './unit-file.ts';

const GATEWAY_UNIT_PATH = join(UNIT_PATH, '../shiplog-redis.service');

describe('a service of systemd', () => {
  let directory: string;
  let child: ChildProcess;
  let exited: Promise<unknown>;

  const pathOf = (name: string): string => join(directory, name);
  const journal = (): string => readFileSync(pathOf('journal'), 'utf8');
  const untilListening = (): Promise<unknown> => until(() => journal().includes('listens at'));

  beforeEach(() => {
    directory = mkdtempSync(join(tmpdir(), 'shiplog-service-'));
  });
  afterEach(async () => {
    child.kill('SIGKILL');
    await exited;
    rmSync(directory, { recursive: true });
  });

  it('fails the reload of a node while one of its files is broken', async () => {
    const files = {
      config: JSON.stringify({ port: 0, dataDir: 'data', tokenFile: 'tokens', caFile: 'ca' }),
      tokens: spawnSync(LAUNCHER, ['token', 'new']).stdout,
      ca: rootCertificates[0]!,
    };
    for (const [name, content] of Object.entries(files)) {
      writeFileSync(pathOf(name), content, { mode: 0o600 });
    }
    start(['serve', '--config', 'config']);
    await untilListening();
    for (const [name, content] of Object.entries(files)) {
      writeFileSync(pathOf(name), 'broken');
      expect(reloads(UNIT_PATH), name).to.equal(false);
      expect(journal()).to.match(new RegExp(`^<3>{.*the reload failed: .*\\b${name}\\b`, 'm'));
      writeFileSync(pathOf(name), content);
    }
    expect(reloads(UNIT_PATH)).to.equal(true);
    expect(journal()).to.match(/^<6>{.*"level":"info"/m);
  });

  it('fails the reload of a gateway while one of its files is broken', async () => {
    const url = `http://127.0.0.1:${await freePort()}`;
    writeFileSync(pathOf('urls'), url);
    start(['redis', '--port=0', '--url-file=urls', '--timeout=200ms']);
    await untilListening();
    writeFileSync(pathOf('urls'), 'broken');
    expect(reloads(GATEWAY_UNIT_PATH)).to.equal(false);
    expect(journal()).to.match(/^<4>urls is no list/m);
    expect(journal()).to.match(/^<3>shiplog: the reload failed: urls is no list/m);
    writeFileSync(pathOf('urls'), url);
    expect(reloads(GATEWAY_UNIT_PATH)).to.equal(true);
  });

  it('reloads a program that reports no result', async () => {
    start(['serve', '--port=0', '--data-dir=data'], { RELOAD_RESULT_FILE: '' });
    await untilListening();
    expect(reloads(UNIT_PATH)).to.equal(true);
    await until(() => journal().includes('SIGHUP'));
  });

  it('is named shiplog, and keeps its arguments', async () => {
    start(['serve', '--port=0', '--data-dir=data']);
    await untilListening();
    expect(readFileSync(`/proc/${child.pid}/comm`, 'utf8')).to.equal('shiplog\n');
    expect(readFileSync(`/proc/${child.pid}/cmdline`, 'utf8')).to.include('serve\0--port=0');
  });

  for (const flag of ['--config=missing', '--unknown']) {
    it(`logs a start that fails for ${flag} as an error`, async () => {
      start(['serve', flag]);
      await exited;
      expect(journal()).to.match(/^<3>\w/);
    });
  }

  it('writes no priority to another stream than the journal', async () => {
    start(['serve', '--config=missing'], { JOURNAL_STREAM: '1:1' });
    await exited;
    expect(journal()).to.match(/^shiplog: /);
  });

  function start(args: readonly string[], variables: NodeJS.ProcessEnv = {}): void {
    const output = openSync(pathOf('journal'), 'a');
    const { dev, ino } = fstatSync(output, { bigint: true });
    child = spawn(LAUNCHER, args, {
      cwd: directory,
      env: {
        ...process.env,
        JOURNAL_STREAM: `${dev}:${ino}`,
        RELOAD_RESULT_FILE: pathOf('result'),
        ...variables,
      },
      stdio: ['ignore', output, output],
    });
    exited = once(child, 'exit');
    closeSync(output);
  }

  /** Runs the unit's reload commands, except those that copy files as root. Returns true if all succeed. */
  function reloads(unitPath: string): boolean {
    const env = { ...process.env, MAINPID: String(child.pid), RELOAD_RESULT_FILE: pathOf('result') };
    return settingsNamed('ExecReload', unitPath)
      .filter((command) => !command.startsWith('+'))
      .every((command) => spawnSync(command, { shell: true, env }).status === 0);
  }
});
