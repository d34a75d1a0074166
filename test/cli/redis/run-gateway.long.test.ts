import { once } from 'node:events';
import { mkdirSync, renameSync, statSync, symlinkSync, writeFileSync } from 'node:fs';
import { connect as connectTcp, createServer } from 'node:net';
import { networkInterfaces } from 'node:os';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { connect } from 'node:tls';
import { expect } from 'chai';
import { outputOf, spawnGateway } from '../../redis/gateway-process.ts';
import { Wire } from '../../redis/wire.ts';
import { type NodeProcess, TestCluster, eventually } from '../../support/cluster.ts';
import { freePort } from '../../support/free-port.ts';
import { requires, skipNaming } from '../../support/requires.ts';
import { ServerProcess } from '../../support/server-process.ts';
import { TestCa } from '../../support/test-ca.ts';
import { until } from '../../support/until.ts';
import { LAUNCHER } from '../../support/program.ts';

describe('the process of shiplog redis', () => {
  let cluster: TestCluster;
  let node: NodeProcess;
  const servers: ServerProcess[] = [];

  before(async () => {
    cluster = await TestCluster.create();
    node = await cluster.start('node');
  });
  afterEach(() => Promise.all(servers.splice(0).map((server) => server.kill())));
  after(() => cluster.dispose());

  const pathOf = (name: string): string => join(cluster.directory, name);
  const refusalOf = (...flags: string[]): Promise<string> =>
    outputOf(LAUNCHER, 'redis', `--url=${node.url}`, ...flags).catch(String);

  async function start(...command: string[]): Promise<ServerProcess> {
    const server = await ServerProcess.start({
      command,
      isReady: (output) => /listens at|Listening on/.test(output),
    });
    servers.push(server);
    return server;
  }

  describe('on a machine with IPv6', () => {
    before(function () {
      const hasIpv6 = Object.values(networkInterfaces())
        .flat()
        .some((each) => each?.address === '::1');
      if (!hasIpv6) skipNaming(this, 'needs the address ::1');
    });

    async function pingAt(host: string, port: number): Promise<string> {
      return text(connectTcp({ host, port }).end('PING\r\n')).catch(String);
    }

    it('listens on both addresses of localhost, unless --host names one', async () => {
      for (const flags of [[], ['--host=localhost']]) {
        await using gateway = await spawnGateway([node], ...flags);
        for (const host of ['127.0.0.1', '::1']) expect(await pingAt(host, gateway.port)).to.include('PONG');
      }
      await using gateway = await spawnGateway([node], '--host=127.0.0.1');
      expect(await pingAt('::1', gateway.port)).to.include('ECONNREFUSED');
    });

    it('warns, and starts anyway, if another program has the port on ::1', async () => {
      const port = await freePort();
      await using other = createServer();
      await once(other.listen(port, '::1'), 'listening');
      const server = await start(LAUNCHER, 'redis', `--url=${node.url}`, `--port=${port}`);
      await until(() => server.output.includes('not localhost'));
      expect(await pingAt('127.0.0.1', port)).to.include('PONG');
    });
  });

  it('starts without a warning about ::1 where that address is missing', async function () {
    requires(this, 'root', 'ip');
    const withoutIpv6 = 'ip link set lo up && ip -6 address flush dev lo && exec "$@"';
    const server = await start(
      'unshare',
      '--net',
      'sh',
      '-c',
      withoutIpv6,
      'sh',
      LAUNCHER,
      'redis',
      '--timeout=100ms',
    );
    expect(server.output).to.include('listens at redis://127.0.0.1:6379').and.not.to.include('::1');
  });

  it('takes a password whose link is swapped, keeps it if the file breaks, and closes no connection', async () => {
    const publish = (password: string): void => {
      mkdirSync(pathOf(`..v${password}`));
      writeFileSync(pathOf(`..v${password}/password`), password);
      symlinkSync(`..v${password}`, pathOf('..next'));
      renameSync(pathOf('..next'), pathOf('..data'));
    };
    publish('old');
    symlinkSync('..data/password', pathOf('password'));
    await using gateway = await spawnGateway([node], '--password-file', pathOf('password'));
    const { server, port } = gateway;
    using open = new Wire(port);
    await open.pipeline([['auth', 'old']]);

    publish('new');
    server.signal('SIGUSR2');
    server.signal('SIGHUP');
    await until(() => server.output.includes('reloaded'));
    publish('');
    server.signal('SIGHUP');
    await until(() => server.output.includes('keeps what it had'));

    expect(await ask(port, 'auth', 'old')).to.include('WRONGPASS');
    expect(await ask(port, 'auth', 'new')).to.include('+OK');
    expect(String(await open.pipeline([['ping']]))).to.include('PONG');
    server.signal('SIGQUIT');
    expect(await server.exited).to.equal(0);
  });

  it('stays live in an outage, reports it, and follows a new list of nodes', async () => {
    const [port, metricsPort] = [await freePort(), await freePort()];
    const get = async (path: string): Promise<string> =>
      (await fetch(`http://127.0.0.1:${metricsPort}/${path}`)).text();
    const gone = await cluster.start('gone');
    writeFileSync(pathOf('urls'), gone.url);
    await start(
      LAUNCHER,
      'redis',
      `--port=${port}`,
      `--metrics-port=${metricsPort}`,
      `--url-file=${pathOf('urls')}`,
      '--timeout=500ms',
    );
    gone.signal('SIGKILL');
    await eventually(async () => {
      await ask(port, 'get', 'a');
      return (await get('metrics')).includes('shiplog_gateway_available{kind="reads"} 0');
    });
    expect(await get('healthz')).to.equal('OK\n');

    writeFileSync(pathOf('urls'), node.url);
    await eventually(async () => (await ask(port, 'set', 'a', '1')).includes('+OK'));
    expect(await get('metrics')).to.match(/shiplog_gateway_commands_total\{command="set"\} [1-9]/);
  });

  it('speaks TLS, tells a plain client so, and takes a new certificate', async function () {
    requires(this, 'openssl');
    const ca = new TestCa(cluster.directory);
    const { certFile, keyFile } = ca.issue('gateway');
    await using gateway = await spawnGateway([node], '--cert-file', certFile, '--key-file', keyFile);
    const fingerprint = async (): Promise<string> => {
      const socket = connect({ host: '127.0.0.1', port: gateway.port, ca: ca.certificate });
      await once(socket, 'secureConnect');
      const { fingerprint256 } = socket.getPeerCertificate();
      socket.write('SET a 1\r\nQUIT\r\n');
      expect(await text(socket)).to.equal('+OK\r\n+OK\r\n');
      return fingerprint256;
    };
    const first = await fingerprint();
    expect(await ask(gateway.port, 'ping')).to.include('rediss://');
    ca.issue('gateway');
    await until(() => gateway.server.output.includes('reloaded'));
    expect(await fingerprint()).not.to.equal(first);
    expect(await gateway.server.stop()).to.equal(0);
  });

  it('shares its port only with --reuse-port', async () => {
    await using first = await spawnGateway([node], '--reuse-port');
    expect(await refusalOf(`--port=${first.port}`)).to.include('it is taken');
    await start(LAUNCHER, 'redis', `--url=${node.url}`, `--port=${first.port}`, '--reuse-port');
    expect(await first.server.stop()).to.equal(0);
    expect(await ask(first.port, 'ping')).to.include('PONG');
  });

  it("answers a client that connected to systemd's socket before the start", async function () {
    requires(this, 'systemd-analyze');
    const port = await freePort();
    await start(
      'systemd-socket-activate',
      `--listen=127.0.0.1:${port}`,
      LAUNCHER,
      'redis',
      `--url=${node.url}`,
    );
    expect(await ask(port, 'ping')).to.include('PONG');
  });

  describe('with a token', () => {
    const flags = (): string[] => [`--url=${node.url}`, `--token-file=${pathOf('token')}`];
    before(() => writeFileSync(pathOf('token'), 'x'.repeat(43), { mode: 0o600 }));

    it('refuses a TCP port without a password', async () => {
      for (const host of [[], ['--host=localhost'], ['--host=127.0.0.1']]) {
        const refusal = await refusalOf(...flags(), '--port=0', ...host);
        expect(refusal).to.match(/needs --password-file: every user.*--socket.*--no-password/);
      }
    });

    it("refuses systemd's TCP socket without a password", async function () {
      requires(this, 'systemd-analyze');
      const port = await freePort();
      const activate = ['systemd-socket-activate', `--listen=127.0.0.1:${port}`];
      const server = await start(...activate, LAUNCHER, 'redis', ...flags());
      expect(await text(connectTcp(port, '127.0.0.1').end('PING\r\n')).catch(String)).not.to.include('PONG');
      await until(() => server.output.includes("systemd's socket at 127.0.0.1 needs --password-file"));
    });

    it('starts with a password, on a Unix socket, or when told that it needs neither', async () => {
      const command = [LAUNCHER, 'redis', ...flags()];
      for (const each of [
        [...command, '--port=0', `--password-file=${pathOf('token')}`],
        [...command, `--socket=${pathOf('private')}`],
        [...command, '--port=0', '--no-password'],
        ['env', 'SHIPLOG_NO_PASSWORD=true', ...command, '--port=0'],
      ]) {
        expect((await start(...each)).output).to.include('listens at');
      }
    });

    it('takes --no-password neither beyond loopback nor beside a password', async () => {
      expect(await refusalOf('--no-password', '--host=0.0.0.0')).to.include('anyone who reaches');
      expect(await refusalOf('--no-password', '--password-file=file')).to.include('cannot be used with');
    });
  });

  it('gives its socket a mode and a group', async function () {
    requires(this, 'root');
    await start(
      LAUNCHER,
      'redis',
      `--url=${node.url}`,
      `--socket=${pathOf('socket')}`,
      '--socket-mode=620',
      '--socket-group=33',
    );
    expect(statSync(pathOf('socket'))).to.include({ mode: 0o140620, gid: 33 });
  });

  it('does not fall back to plain text if the key of its certificate is missing', async () => {
    expect(await refusalOf('--cert-file=gateway.pem')).to.include('--cert-file needs --key-file');
  });
});

async function ask(port: number, ...command: string[]): Promise<string> {
  using wire = new Wire(port);
  return String(await wire.pipeline([command]));
}
