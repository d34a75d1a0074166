import { once } from 'node:events';
import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { type AddressInfo, type Server, type Socket, createServer } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { createServer as createTlsServer } from 'node:tls';
import { expect } from 'chai';
import type { Channel } from '../../../lib/client/request/channel.ts';
import { connectionFailureOf } from '../../../lib/client/request/connection-failure.ts';
import { Exchange } from '../../../lib/client/request/exchange.ts';
import { socketChannel } from '../../../lib/client/request/sockets/socket-channel.ts';
import { freePort } from '../../support/free-port.ts';
import { requires } from '../../support/requires.ts';
import { TestCa } from '../../support/test-ca.ts';

const OK = 'HTTP/1.1 200 OK\r\n';
const HELLO = `${OK}Content-Length: 5\r\n\r\nhello`;
const CHUNKED = `${OK}Transfer-Encoding: chunked\r\n\r\n`;

describe('the channel on sockets', () => {
  const sockets: Socket[] = [];
  let server: Server | undefined;

  afterEach(() => {
    for (const socket of sockets.splice(0)) socket.destroy();
    server?.close();
  });

  async function serve(answer: (socket: Socket, request: string) => void, secure?: Server): Promise<string> {
    server = secure ?? createServer();
    server.on(secure === undefined ? 'connection' : 'secureConnection', (socket: Socket) => {
      sockets.push(socket);
      socket.on('data', (request) => answer(socket, String(request))).on('error', () => {});
    });
    await once(server.listen(0, '127.0.0.1'), 'listening');
    return `${secure === undefined ? 'http' : 'https'}://127.0.0.1:${(server.address() as AddressInfo).port}`;
  }

  /** Returns the body, or the error. */
  function post(channel: Channel, url: string, signal?: AbortSignal): Promise<unknown> {
    const exchange = new Exchange(channel, url, { signal });
    return exchange
      .send({ method: 'POST', target: '/set/k', body: 'ä' })
      .then(() => exchange.text())
      .catch((error: unknown) => error);
  }

  it('sends requests under the path of the URL, on one connection', async () => {
    const url = await serve((socket, request) =>
      socket.write(`${OK}Content-Length: ${Buffer.byteLength(request)}\r\n\r\n${request}`),
    );
    const channel = socketChannel();
    for (const _ of [1, 2]) {
      expect(await post(channel, `${url}/db`)).to.match(/^POST \/db\/set\/k .*content-length: 2\r\n\r\nä$/s);
    }
    expect(sockets).to.have.length(1);
  });

  it('needs no timer for a body that arrives with its head', async () => {
    const url = await serve((socket) => socket.write(HELLO));
    const timers = { monotonicMs: () => 0, setTimer: () => expect.fail('a timer was set') };
    const exchange = new Exchange({ ...socketChannel(), timers }, url, { idleMs: 1_000 });
    await exchange.send({ method: 'GET', target: '/get/k' });
    expect(await exchange.text()).to.equal('hello');
  });

  it('reads a body of many chunks, and one that ends with the connection', async () => {
    const responses = [`${CHUNKED}${'1\r\nx\r\n'.repeat(30_000)}0\r\n\r\n`, `${OK}\r\nhello`];
    const url = await serve((socket) => socket.end(responses.shift()!));
    expect(await post(socketChannel(), url)).to.equal('x'.repeat(30_000));
    expect(await post(socketChannel(), url)).to.equal('hello');
  });

  it('tells a request that may have arrived from one that has not', async () => {
    const responses = ['', HELLO.slice(0, -1)];
    const url = await serve((socket) => socket.end(responses.shift()!));
    expect(await post(socketChannel(), url)).to.include({ mayHaveArrived: true });
    expect(await post(socketChannel(), url)).to.include({ mayHaveArrived: true });
    expect(await post(socketChannel(), `http://127.0.0.1:${await freePort()}`)).to.include({
      mayHaveArrived: false,
    });
  });

  it('does not take the late answer of an aborted request for the next one', async () => {
    const controller = new AbortController();
    const url = await serve((socket) => {
      socket.write(controller.signal.aborted ? HELLO : HELLO.replace('hello', 'stale'));
      controller.abort();
    });
    const channel = socketChannel();
    expect(await post(channel, url, controller.signal)).to.include({ mayHaveArrived: true });
    expect(await post(channel, url)).to.equal('hello');
  });

  it('sends nothing to a server with another CA or another name', async function () {
    requires(this, 'openssl');
    const directory = mkdtempSync(join(tmpdir(), 'shiplog-sockets-'));
    const ca = new TestCa(directory);
    const { certFile, keyFile } = ca.issue('node', { altNames: 'IP:127.0.0.1' });
    const secure = createTlsServer({ cert: readFileSync(certFile), key: readFileSync(keyFile) });
    const trusting = socketChannel([ca.certificate]);
    rmSync(directory, { recursive: true });
    let requestCount = 0;
    const url = await serve((socket) => {
      requestCount += 1;
      socket.write(HELLO);
    }, secure);
    expect(connectionFailureOf(await post(socketChannel(), url))).to.equal('certificate');
    expect(connectionFailureOf(await post(trusting, url.replace('127.0.0.1', 'localhost')))).to.equal(
      'certificate',
    );
    expect([await post(trusting, url), requestCount]).to.deep.equal(['hello', 1]);
  });
});
