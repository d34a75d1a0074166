import { once } from 'node:events';
import { type Socket, connect } from 'node:net';
import { expect } from 'chai';
import { settled, until } from '../../support/until.ts';
import type { RawClient } from '../raw-client.ts';
import { TestServer } from '../test-server.ts';

const set = (value: string, query = ''): string =>
  `POST /set/k${query} HTTP/1.1\r\nHost: localhost\r\nContent-Length: ${value.length}\r\n\r\n${value}`;
const GET = 'GET /get/k HTTP/1.1\r\nHost: localhost\r\n\r\n';

/** Without a byte taken. */
const STUCK_MS = 700;

describe('requests that a connection sends without waiting for answers', () => {
  let server: TestServer;

  afterEach(() => server.stop());

  for (const [path, query] of [
    ['the fast path', ''],
    ['Koa', '?ack=local'],
  ] as const) {
    it(`see the writes before them, on ${path}`, async () => {
      server = await TestServer.start();
      await server.post('/set/k', 'old');
      server.stubs.beforeWrite(settled);
      const client = await server.open();
      await client.send(set('new', query) + GET);
      expect([(await client.answer())!.body, (await client.answer())!.body]).to.deep.equal(['OK', 'new']);
      client.close();
    });
  }

  it('are passed on to the primary in their order', async () => {
    server = await TestServer.start();
    server.stubs.route({ kind: 'forward', primaryUrl: 'http://primary' });
    const arrived: string[] = [];
    const done: string[] = [];
    const first = Promise.withResolvers<void>();
    server.stubs.forwardAnswer(async ({ body }) => {
      const value = Buffer.from(body as Uint8Array).toString();
      arrived.push(value);
      if (value === '1') await first.promise;
      done.push(value);
      return {
        status: 200,
        headers: { 'content-type': 'text/plain', 'shiplog-position': '1.c04d-1' },
        body: Buffer.from('OK'),
      };
    });
    const client = await server.open();
    await client.send(set('1') + set('2'));
    await until(() => arrived.length > 0);
    await settled();
    first.resolve();
    await client.answer();
    await client.answer();
    client.close();
    expect(done).to.deep.equal(['1', '2']);
  });

  it('are answered all, however many come at once (slow)', async () => {
    server = await TestServer.start();
    server.stubs.beforeWrite(() => new Promise((resolve) => setImmediate(resolve)));
    const client = await server.open();
    // More than may wait in all.
    const count = 12_000;
    client.socket.write(set('v', '?ack=local').repeat(count));
    expect(await answersOf(client, count)).to.equal(count);
    client.close();
  });

  it('are answered where they had come before the node began to stop, whatever comes later', async () => {
    server = await TestServer.start();
    server.stubs.beforeWrite(settled);
    const client = await server.open();
    await client.send(set('v', '?ack=local').repeat(100));
    await settled();
    const closed = server.listener.close({ graceMs: 20_000 });
    client.socket.write(set('late', '?ack=local').repeat(30_000));
    expect(await answersOf(client, 100)).to.equal(100);
    expect(server.memory.get('k')).to.equal('v');
    client.close();
    await closed;
  });

  it('are not cut for those that others send', async () => {
    server = await TestServer.start({ limits: { waitingRequestsMax: 3_000 } });
    const shown = Promise.withResolvers<void>();
    server.stubs.whenMissing(() => shown.promise);
    const others = await Promise.all(Array.from({ length: 5 }, () => server.open()));
    for (const other of others) {
      await other.send(GET.replace('/k', '/k?min=9.abcd-999&wait=60s') + GET.repeat(1_000));
    }
    await settled();
    const client = await server.open();
    await client.send(set('v', '?ack=local').repeat(30));
    expect(await answersOf(client, 30)).to.equal(30);
    for (const other of [client, ...others]) other.close();
    shown.resolve();
  });

  it('can not take the places of all others', async () => {
    server = await TestServer.start({ limits: { waitingRequestsMax: 300 } });
    const shown = Promise.withResolvers<void>();
    server.stubs.whenMissing(() => shown.promise);
    const client = await server.open();
    await client.send('GET /get/x?min=9.abcd-999&wait=60s HTTP/1.1\r\nHost: localhost\r\n\r\n'.repeat(300));
    await settled();
    expect((await server.fetch('/healthz')).status).to.equal(200);
    client.close();
    shown.resolve();
  });

  describe('from clients that read no answer, and have no token,', () => {
    const REQUEST = 'GET /a HTTP/1.1\r\nHost: localhost\r\n\r\n';
    const PIECE = REQUEST.repeat(2_000);
    /** Well above what the buffers of both sides hold. */
    const PIECES_MAX = 600;

    async function open(): Promise<Socket> {
      const socket = connect({ port: server.port, host: '127.0.0.1' });
      socket.on('error', () => {}).pause();
      await once(socket, 'connect');
      return socket;
    }

    /**
     * Resolves when the connection takes nothing more, or is gone.
     * @throws where it takes all.
     */
    async function flood(socket: Socket): Promise<void> {
      for (let count = 0; count < PIECES_MAX; count += 1) {
        const written = new Promise((resolve) => socket.write(PIECE, () => resolve(true)));
        const isTaken = await Promise.race([
          written,
          new Promise((resolve) => setTimeout(resolve, STUCK_MS, false)),
        ]);
        if (isTaken !== true || socket.destroyed) return;
      }
      throw new Error('everything was read');
    }

    beforeEach(async () => {
      server = await TestServer.start({ tokens: [{ scope: 'admin', secret: 'x'.repeat(43) }] });
    });

    it('are read only up to a limit, and do not block other clients (slow)', async () => {
      const sockets = [await open(), await open(), await open()];
      for (const socket of sockets) await flood(socket);
      expect(server.listener.inFlightCount).to.be.below(10_000);
      expect((await server.fetch('/healthz')).status).to.equal(200);
      for (const socket of sockets) socket.destroy();
    });
  });

  for (const [count, where] of [
    [20_000, 'in the middle of a head'],
    [300, 'in that of the last one'],
  ] as const) {
    it(`are not late where the node itself stops reading ${where} (slow)`, async () => {
      server = await TestServer.start({ limits: { headersTimeoutMs: 300 } });
      await server.post('/set/k', 'v');
      const shown = Promise.withResolvers<void>();
      server.stubs.whenMissing(() => shown.promise);
      const client = await server.open();
      client.socket.write(
        `${GET.replace('/k', '/x?min=9.abcd-999&wait=60s')}${GET.repeat(count)}GET /get/k HT`,
      );
      await new Promise((resolve) => setTimeout(resolve, 1_500));
      shown.resolve();
      await client.answer();
      for (let index = 0; index < count; index += 1) {
        expect((await client.answer())?.status, `answer ${index}`).to.equal(200);
      }
      expect((await client.answer())?.status, 'the one that never came as a whole').to.equal(408);
      client.close();
    });
  }

  it('may have no more bodies in memory than are counted, however they are cut', async () => {
    server = await TestServer.start({ limits: { readAheadBytesMax: 1_000_000 } });
    const shown = Promise.withResolvers<void>();
    server.stubs.whenMissing(() => shown.promise);
    const client = await server.open();
    await client.send('GET /get/k?min=1.0001-99999&wait=60s HTTP/1.1\r\nHost: localhost\r\n\r\n');
    const put = set('x'.repeat(30_000));
    for (let count = 0; count < 120; count += 1) {
      client.socket.write(put);
      await settled();
    }
    expect(server.listener.inFlightCount).to.be.below(60);
    client.close();
    shown.resolve();
  });
});

/** How many of them are 200, up to the first that is not. */
async function answersOf(client: RawClient, countMax: number): Promise<number> {
  let count = 0;
  while (count < countMax && (await client.answer())?.status === 200) count += 1;
  return count;
}
