import { once } from 'node:events';
import { mkdtemp, rm } from 'node:fs/promises';
import { createServer } from 'node:http';
import { createServer as createSecureServer } from 'node:https';
import type { AddressInfo, Server } from 'node:net';
import { tmpdir } from 'node:os';
import type { Duplex } from 'node:stream';
import { expect } from 'chai';
import { chosenProxy, proxyCovers } from '../../lib/env/network/https-proxy.ts';
import { requestWhole } from '../../lib/env/network/whole-response.ts';
import { createRealEnvironment } from '../../lib/env/real-environment.ts';
import type { Variables } from '../../lib/env/variables.ts';
import { ARBITER_TLS_ADVICE } from '../../lib/daemon/arbiter/configured-arbiter.ts';
import { ServiceTransport } from '../../lib/daemon/service-transport.ts';
import { rejectionOf } from '../env/rejection.ts';
import { FakeClock } from '../support/fake-clock.ts';
import { TestCa, identityIn } from '../support/test-ca.ts';
import { requires } from '../support/requires.ts';

const OPENED = 'HTTP/1.1 200 OK\r\n\r\n';

describe('a proxy before an outside service', () => {
  const clock = new FakeClock();
  const service = createSecureServer((request, response) => {
    if (request.url === '/reset') response.destroy();
    else response.end('hello');
  });
  const tunnels: { socket: Duplex; login: string | undefined }[] = [];
  const proxy = createServer().on('connect', ({ headers }, socket) => {
    tunnels.push({ socket: socket.on('error', () => {}), login: headers['proxy-authorization'] });
    onTunnel(socket);
  });
  const addressOf = (server: Server): string => `127.0.0.1:${(server.address() as AddressInfo).port}`;
  let onTunnel: (socket: Duplex) => void;
  let directory: string;
  let ca: TestCa;
  let transport: ServiceTransport | undefined;

  before(async function () {
    requires(this, 'openssl');
    directory = await mkdtemp(`${tmpdir()}/shiplog-proxy-`);
    ca = new TestCa(directory);
    const { certificates, key } = identityIn(ca.issue('service'));
    service.setSecureContext({ cert: certificates, key });
    for (const server of [service, proxy]) await once(server.listen(0, '127.0.0.1'), 'listening');
  });
  beforeEach(() => {
    onTunnel = (socket) => socket.write(OPENED, () => service.emit('connection', socket));
  });
  afterEach(async () => {
    await transport?.close();
    for (const { socket } of tunnels.splice(0)) socket.destroy();
  });
  after(async () => {
    if (directory === undefined) return;
    for (const server of [service, proxy]) await once(server.close(), 'close');
    await rm(directory, { recursive: true });
  });

  function open(variables: Variables = {}, trustsCa = true): void {
    const caFile = trustsCa ? ca.certFile : undefined;
    const files = { caFile, certFile: undefined, keyFile: undefined, clientCaFile: undefined };
    transport = new ServiceTransport({ ...createRealEnvironment(), clock }, files, ARBITER_TLS_ADVICE, {
      SHIPLOG_USE_PROXY: 'true',
      HTTPS_PROXY: `http://user:hunter2@${addressOf(proxy)}`,
      ...variables,
    });
  }

  async function get(target = '/'): Promise<string> {
    const request = { method: 'GET', target, headers: {} };
    return (await requestWhole(transport!, `https://${addressOf(service)}`, request)).body.toString();
  }

  it('carries requests in one tunnel, after a login', async () => {
    open();
    expect(await get()).to.equal('hello');
    await clock.advance(10_000);
    expect(await get()).to.equal('hello');
    expect(tunnels.map(({ login }) => login)).to.deep.equal([`Basic ${btoa('user:hunter2')}`]);
  });

  it("does not replace the check of the service's certificate", async () => {
    open({}, false);
    expect((await rejectionOf(get())).message).to.include('no trusted CA');
  });

  it('leaves the outcome of a request open if the tunnel breaks', async () => {
    open();
    expect(await rejectionOf(get('/reset'))).to.include({ mayHaveArrived: true });
  });

  it('is not used unless it is switched on, which a failure then says', async () => {
    open({ SHIPLOG_USE_PROXY: undefined });
    expect(await get()).to.equal('hello');
    expect((await rejectionOf(get('/reset'))).message).to.include('SHIPLOG_USE_PROXY=true');
    expect(tunnels).to.have.length(0);
  });

  const timeOut = (): void => void clock.advance(3_000);
  const FAULTS: Readonly<Record<string, readonly [typeof onTunnel, string]>> = {
    refuses: [(socket) => socket.write('HTTP/1.1 407 Login\r\n\r\n'), '407 Login'],
    'is silent': [timeOut, 'no connection within'],
    'opens a silent tunnel': [(socket) => socket.once('data', timeOut).write(OPENED), 'no connection within'],
  };
  for (const [fault, [act, cause]] of Object.entries(FAULTS)) {
    it(`is named without its password if it ${fault}`, async () => {
      onTunnel = act;
      open();
      const { message } = await rejectionOf(get());
      expect(message).to.include(cause).and.to.include('through the proxy').and.not.to.include('hunter2');
      const { socket } = tunnels[0]!;
      if (socket.readable) await once(socket.resume(), 'end');
    });
  }

  it('leaves out plain HTTP, and what NO_PROXY names', () => {
    const variables = { https_proxy: 'proxy:1', NO_PROXY: 'A.test, .b.test,c:9000,10.0.0.0/8,fd00::/8,x/99' };
    const exempt = ['a.test', 's3.a.test', 's3.b.test', 'c:9000', '10.1.2.3', '[fd00::1]'];
    const covered = ['aa.test', 'c', '192.0.2.1'];
    expect([...exempt, ...covered].filter((host) => proxyCovers(variables, `https://${host}`))).to.eql(
      covered,
    );
    expect(proxyCovers(variables, 'http://c')).to.equal(false);
  });

  it('is refused if its URL is missing or malformed', () => {
    for (const HTTPS_PROXY of [undefined, 'socks5://proxy:1', 'http://user:100%@proxy']) {
      expect(() => chosenProxy({ SHIPLOG_USE_PROXY: 'true', HTTPS_PROXY })).to.throw('in HTTPS_PROXY');
    }
  });
});
