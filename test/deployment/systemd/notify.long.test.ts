/**
 * What a node tells systemd, and when: on a datagram socket like systemd's own, which knows what process each
 * message is from.
 */
import { type ChildProcess, execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import { chmodSync, existsSync, mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { setTimeout as wait } from 'node:timers/promises';
import { expect } from 'chai';
import { EXIT_CODES } from '../../../lib/cli/exit-codes.ts';
import { spawnShiplog } from '../../cli/shiplog-process.ts';
import { TestCluster, eventually } from '../../support/cluster.ts';
import { freePort } from '../../support/free-port.ts';
import { LAUNCHER } from '../../support/program.ts';
import { requires } from '../../support/requires.ts';

interface Message {
  readonly assignments: readonly string[];
  readonly pid: number;
  /** Status of /healthz, 0 where nothing listened. */
  readonly health: number;
}

/**
 * What systemd does for `OpenFile=/run/systemd/notify:notify`, then the program that is named, with the first
 * argument as PATH.
 */
const OPEN_FILE = `
import os, socket, sys
notify = socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM)
notify.connect(os.environ['NOTIFY_SOCKET'])
if notify.fileno() != 3: os.dup2(notify.fileno(), 3)
os.set_inheritable(3, True)
passed = {'LISTEN_PID': str(os.getpid()), 'LISTEN_FDS': '1', 'LISTEN_FDNAMES': 'notify'}
os.execve(sys.argv[2], sys.argv[2:], {**os.environ, **passed, 'PATH': sys.argv[1]})
`;
import { until } from '../../support/until.ts';
const WATCHDOG_MS = 600;

describe('a node under systemd', () => {
  let directory: string;
  let socket: string;
  let port: number;
  let systemd: ChildProcess;
  let messages: Message[];
  let child: ChildProcess | undefined;

  before(function () {
    requires(this, 'perl', 'python3');
  });
  beforeEach(async () => {
    directory = mkdtempSync(join(tmpdir(), 'shiplog-notify-'));
    socket = join(directory, 'notify');
    port = await freePort();
    messages = [];
    systemd = spawn(
      'python3',
      [join(import.meta.dirname, 'notify-socket.py'), socket, `http://127.0.0.1:${port}/healthz`],
      { stdio: ['ignore', 'pipe', 'inherit'] },
    );
    createInterface({ input: systemd.stdout! }).on('line', (line) =>
      messages.push(JSON.parse(line) as Message),
    );
    await until(() => existsSync(socket));
  });
  afterEach(async () => {
    for (const process of [child, systemd]) {
      if (process === undefined || process.exitCode !== null || process.signalCode !== null) continue;
      process.kill('SIGKILL');
      await once(process, 'exit');
    }
    child = undefined;
    rmSync(directory, { recursive: true, force: true });
  });

  it('says READY=1 when /healthz answers 200, then feeds the watchdog, says STOPPING=1 and exits with 0, all as its main process', async () => {
    start();
    await until(() => sent('WATCHDOG=1').length >= 3);
    const exited = stop();
    await until(() => sent('STOPPING=1').length > 0);
    expect(await exited).to.equal(EXIT_CODES.ok.code);

    expect(messages[0]).to.deep.equal({
      assignments: ['READY=1', `STATUS=primary at http://127.0.0.1:${port}`],
      pid: child!.pid,
      health: 200,
    });
    expect(messages.at(-1)!.assignments).to.deep.equal(['STOPPING=1']);
    expect(sent('READY=1')).to.have.length(1);
    expect(sent('STOPPING=1')).to.have.length(1);
    for (const { health } of sent('WATCHDOG=1')) expect(health).to.equal(200);
    // NotifyAccess=main believes no other.
    for (const { pid } of messages) expect(pid).to.equal(child!.pid);
  });

  it('says READY=1 and feeds the watchdog while it waits for its cluster, so that systemctl start returns', async () => {
    const [own, absent] = [port, await freePort()].map((each) => `http://127.0.0.1:${each}`);
    start({ SHIPLOG_PEERS: `${own},${absent}`, SHIPLOG_FIRST_PRIMARY: own! });
    await until(() => sent('WATCHDOG=1').length >= 3);
    expect(sent('READY=1').map(({ assignments }) => assignments)).to.deep.equal([
      ['READY=1', 'STATUS=waits for its cluster'],
    ]);
    expect(await stop()).to.equal(EXIT_CODES.ok.code);
  });

  it('reports its new role after a promotion', async () => {
    const cluster = await TestCluster.create();
    try {
      const url = `http://127.0.0.1:${port}`;
      const primary = await cluster.start('primary');
      start({ SHIPLOG_FOLLOW: primary.url });
      await until(() => sent(`STATUS=replica at ${url}`).length > 0);
      await eventually(async () => (await fetch(`${url}/readyz`)).ok);
      run(LAUNCHER, 'promote', url, '--yes');
      await until(() => sent(`STATUS=primary at ${url}`).length > 0);
    } finally {
      await cluster.dispose();
    }
  });

  it('takes the connection that OpenFile= makes, without Perl', async () => {
    child = spawn(
      'python3',
      ['-c', OPEN_FILE, pathWithoutPerl(), LAUNCHER, 'serve', '--port', String(port)],
      { env: { ...process.env, ...variables() }, stdio: 'ignore' },
    );
    await until(() => sent('WATCHDOG=1').length > 0);
    expect(messages[0])
      .to.deep.include({ pid: child.pid, health: 200 })
      .and.to.have.property('assignments')
      .that.includes('READY=1');
    expect(await stop()).to.equal(EXIT_CODES.ok.code);
  });

  it('is ready again after a kill only when recovery is over', async () => {
    start();
    await until(() => sent('READY=1').length === 1);
    const answer = await fetch(`http://127.0.0.1:${port}/set/key`, {
      method: 'POST',
      body: 'value',
      headers: { 'content-type': 'text/plain' },
    });
    expect(await answer.text()).to.equal('OK');
    child!.kill('SIGKILL');
    await once(child!, 'exit');

    start();
    await until(() => sent('READY=1').length === 2);
    expect(sent('READY=1')[1]!.health).to.equal(200);
    expect(await (await fetch(`http://127.0.0.1:${port}/get/key`)).text()).to.equal('value');
    expect(await stop()).to.equal(EXIT_CODES.ok.code);
  });

  it('never says READY=1 when it can not start', async () => {
    start({ SHIPLOG_SEGMENT_BYTES: 'many' });
    const [code] = (await once(child!, 'exit')) as [number];
    expect(code).to.equal(EXIT_CODES.badConfig.code);
    // What it had said would have come before this.
    execFileSync('python3', ['-c', OPEN_FILE.replace(/os\.execve.*/, "notify.send(b'END=1')")], {
      env: { ...process.env, ...variables() },
    });
    await until(() => messages.length > 0);
    expect(messages.map(({ assignments }) => assignments)).to.deep.equal([['END=1']]);
  });

  it('leaves the watchdog alone when it is meant for another process', async () => {
    start();
    await until(() => sent('READY=1').length === 1);
    await stop();
    await until(() => sent('STOPPING=1').length === 1);
    messages = [];

    start({ WATCHDOG_PID: '1' });
    await until(() => sent('READY=1').length === 1);
    await wait(2 * WATCHDOG_MS);
    expect(sent('WATCHDOG=1')).to.deep.equal([]);
    expect(await stop()).to.equal(EXIT_CODES.ok.code);
  });

  it('does not feed the watchdog while its disk hangs', async function () {
    requires(this, 'root', 'mkfs.ext4', 'mount', 'losetup', 'fsfreeze');
    const [image, mount] = [join(directory, 'image'), join(directory, 'disk')];
    mkdirSync(mount);
    run('truncate', '--size', '256M', image);
    run('mkfs.ext4', '-q', '-F', image);
    run('mount', '-o', 'loop', image, mount);
    try {
      start({ SHIPLOG_DATA_DIR: join(mount, 'data') });
      await until(() => sent('WATCHDOG=1').length >= 2);
      run('fsfreeze', '--freeze', mount);
      try {
        // One may have been on its way.
        await wait(WATCHDOG_MS);
        const count = sent('WATCHDOG=1').length;
        await wait(3 * WATCHDOG_MS);
        expect(sent('WATCHDOG=1')).to.have.length(count);
        expect((await fetch(`http://127.0.0.1:${port}/healthz`)).status, 'nothing else tells').to.equal(200);
      } finally {
        run('fsfreeze', '--unfreeze', mount);
      }
      const count = sent('WATCHDOG=1').length;
      await until(() => sent('WATCHDOG=1').length > count);
      expect(await stop()).to.equal(EXIT_CODES.ok.code);
    } finally {
      child!.kill('SIGKILL');
      run('umount', '--lazy', mount);
    }
  });

  it('goes on without a connection to the socket, and says that it is not heard', async () => {
    start({ PATH: pathWithoutPerl() });
    let said = '';
    child!.stderr!.on('data', (chunk: Buffer) => (said += chunk.toString()));
    await until(() => said.includes('systemd does not hear READY=1'));
    expect((await fetch(`http://127.0.0.1:${port}/healthz`)).status).to.equal(200);
    expect(await stop()).to.equal(EXIT_CODES.ok.code);
  });

  function start(more: Readonly<Record<string, string>> = {}): void {
    child = spawnShiplog(['serve', '--port', String(port)], { ...variables(), ...more });
    child.stdout!.resume();
    child.stderr!.resume();
  }

  function variables(): Readonly<Record<string, string>> {
    return {
      SHIPLOG_DATA_DIR: join(directory, 'data'),
      NOTIFY_SOCKET: socket,
      WATCHDOG_USEC: String(WATCHDOG_MS * 1_000),
    };
  }

  async function stop(): Promise<number | null> {
    const exited = once(child!, 'exit') as Promise<[number | null]>;
    child!.kill('SIGTERM');
    const [code] = await exited;
    return code;
  }

  function sent(assignment: string): readonly Message[] {
    return messages.filter(({ assignments }) => assignments.includes(assignment));
  }

  /** A directory with the few programs that the launcher can't do without. */
  function pathWithoutPerl(): string {
    const programs = join(directory, 'programs');
    mkdirSync(programs);
    for (const name of ['dirname', 'readlink', 'sh']) {
      writeFileSync(
        join(programs, name),
        `#!/bin/sh\nexec ` +
          `${['/usr/bin', '/bin'].map((folder) => join(folder, name)).find((path) => existsSync(path))} ` +
          `"$@"\n`,
      );
      chmodSync(join(programs, name), 0o755);
    }
    return programs;
  }
});

function run(program: string, ...args: readonly string[]): void {
  execFileSync(program, args, {
    env: { ...process.env, PATH: `${process.env['PATH'] ?? ''}:/usr/sbin:/sbin` },
  });
}
