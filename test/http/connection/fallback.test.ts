/**
 * A connection that was passed to node:http is one of node:http's like any other, although the system went on reading
 * into the memory that all connections of the fast path share.
 */
import { subscribe, unsubscribe } from 'node:diagnostics_channel';
import type { Socket } from 'node:net';
import { expect } from 'chai';

import { KIB, MIB } from '../../../lib/base/limits.ts';
import type { RawClient } from '../raw-client.ts';
import { TestServer, rawProblemOf } from '../test-server.ts';

const HOST = 'Host: localhost\r\n';

describe('a connection that was passed to node:http', () => {
  let server: TestServer;
  let client: RawClient;
  /** The server's end. */
  let socket: Socket;

  beforeEach(async () => {
    server = await TestServer.start();
    await server.memory.put('k', 'v');
    const accepted = new Promise<Socket>((resolve) => {
      const onSocket = (message: unknown): void => {
        unsubscribe('net.server.socket', onSocket);
        resolve((message as { readonly socket: Socket }).socket);
      };
      subscribe('net.server.socket', onSocket);
    });
    client = await server.open();
    socket = await accepted;
    await client.send(`GET /get/k HTTP/1.1\r\n${HOST}\r\n`);
    expect((await client.answer())!.body).to.equal('v');
    expect(server.listener.counts).to.include({ fastRequests: 1, koaRequests: 0 });
  });

  afterEach(async () => {
    client.close();
    await server.stop();
  });

  it('stops its client while an import waits for the disk, and takes every line then (slow)', async () => {
    const gate = Promise.withResolvers<void>();
    server.stubs.beforeWrite(() => gate.promise);
    const lines = Array.from(
      { length: 40_000 },
      (_, index) => `{"key":"k${index}","value":"${`${index} `.repeat(100)}"}\n`,
    ).join('');
    expect(lines.length).to.be.greaterThan(20 * MIB);
    const sent = client.send(
      `POST /import HTTP/1.1\r\n${HOST}Connection: close\r\nContent-Length: ${lines.length}\r\n\r\n${lines}`,
    );
    await untilStill(() => socket.bytesRead);
    expect(socket.bytesRead, 'two batches, and what is on its way to them').to.be.within(1 * MIB, 5 * MIB);
    gate.resolve();
    await sent;
    // Where it takes long the answer begins before the last lines are written.
    expect(await client.ended()).to.match(/^HTTP\/1\.1 200 [^]*"type":"done","lines":40000,/);
    const written = server.stubs.batches.flat();
    expect(written).to.have.length(40_000);
    for (const [index, { operation }] of written.entries()) {
      expect(
        operation.kind === 'put' &&
          operation.key === `k${index}` &&
          operation.value === `${index} `.repeat(100),
        `line ${index}`,
      ).to.equal(true);
    }
  });

  it('streams the log while confirmations come, each when it is sent', async () => {
    const confirmed: string[] = [];
    let wake = (): void => {};
    server.stubs.serve(({ target, body }) =>
      Promise.resolve({
        status: 200,
        headers: {},
        body: (async function* () {
          if (target.startsWith('/wal')) {
            for (let group = 0; group < 50; group += 1) {
              yield Buffer.alloc(KIB, `${group % 10}`);
              while (confirmed.length <= group) await new Promise<void>((resolve) => (wake = resolve));
            }
          } else {
            for await (const chunk of body as AsyncIterable<Uint8Array>) {
              confirmed.push(Buffer.from(chunk).toString());
              wake();
            }
          }
        })(),
      }),
    );
    await client.send(`POST /peer/confirm HTTP/1.1\r\n${HOST}Transfer-Encoding: chunked\r\n\r\n`);
    expect((await client.answer({ bodiless: true }))!.status).to.equal(200);
    const response = await server.fetch('/wal?after=0');
    let groups = '';
    for await (const chunk of response.body!) {
      groups += Buffer.from(chunk).toString();
      await client.send('4\r\nline\r\n');
    }
    expect(groups).to.have.length(50 * KIB);
    expect(confirmed.join('')).to.match(/^(?:line){50,}$/);
  });

  it('answers in its order what was pipelined, and half of it closed', async () => {
    await client.send(
      `GET /get/k HTTP/1.1\r\n${HOST}\r\nGET /get/k?min=1.c04d-1 HTTP/1.1\r\n${HOST}\r\nGET /get/none ` +
        `HTTP/1.1\r\n${HOST}\r\n`,
    );
    client.socket.end();
    const statuses = [];
    for (let count = 0; count < 3; count += 1) statuses.push((await client.answer())!.status);
    expect(statuses).to.deep.equal([200, 200, 404]);
    expect(await client.ended()).to.equal('');
  });

  for (const route of ['/mget', '/set/other']) {
    it(`answers 400 if the client half-closes within the body of ${route}, even if min is not reached`, async () => {
      server.stubs.whenMissing(() => new Promise(() => {}));
      client.socket.end(
        `POST ${route}?min=1.c04d-1000 HTTP/1.1\r\n${HOST}Content-Type: application/json\r\n` +
          'Content-Length: 14\r\n\r\n{"keys":["k"]',
      );
      expect(rawProblemOf(await client.answer(), 400, 'bad-request')['detail']).to.include('EOF');
      expect(await client.ended()).to.equal('');
      expect(server.listener.counts.fallbacks.get('half-closed')).to.equal(1);
    });
  }

  describe('comes back', () => {
    const GET = `GET /get/k HTTP/1.1\r\n${HOST}\r\n`;

    async function expectFast(isFast: boolean): Promise<void> {
      const { fastRequests, koaRequests } = server.listener.counts;
      await client.send(GET);
      expect((await client.answer())!.body).to.equal('v');
      expect(server.listener.counts).to.include(
        isFast
          ? { fastRequests: fastRequests + 1, koaRequests }
          : { fastRequests, koaRequests: koaRequests + 1 },
      );
    }

    for (const [what, request, status] of [
      ['another route', `GET /healthz HTTP/1.1\r\n${HOST}\r\n`, 200],
      [
        'a chunked body',
        `POST /set/other HTTP/1.1\r\n${HOST}Transfer-Encoding: chunked\r\n\r\n3\r\nabc\r\n0\r\n\r\n`,
        200,
      ],
      [
        'a body of megabytes',
        `POST /set/other HTTP/1.1\r\n${HOST}Content-Length: ${2 * MIB}\r\n\r\n${'x'.repeat(2 * MIB)}`,
        200,
      ],
      [
        'a request that is refused',
        `POST /set/other HTTP/1.1\r\n${HOST}Origin: http://elsewhere.example\r\nContent-Length: 1\r\n\r\nx`,
        403,
      ],
      ['no such route', `GET /nothing HTTP/1.1\r\n${HOST}\r\n`, 404],
    ] as const) {
      it(`after ${what}, as often as it likes`, async () => {
        for (let round = 0; round < 3; round += 1) {
          await client.send(request);
          expect((await client.answer())!.status).to.equal(status);
          await expectFast(true);
        }
        const names = ['data', 'end', 'drain', 'timeout', 'error', 'close', 'pause', 'resume'];
        expect(
          names.map((name) => socket.listenerCount(name)).every((count) => count <= 4),
          'no listener is left behind',
        ).to.equal(true);
      });
    }

    it('but stays where this Node does not tell that a request has ended', async () => {
      const { report } = server.node;
      const health = report.health.bind(report);
      let parser: { finish?: unknown } = {};
      report.health = () => {
        ({ parser } = socket as unknown as { readonly parser: typeof parser });
        parser.finish = undefined;
        return health();
      };
      await client.send(`GET /healthz HTTP/1.1\r\n${HOST}\r\n`);
      expect((await client.answer())!.status).to.equal(200);
      await expectFast(false);
      await expectFast(false);
      // Node uses it again for others.
      delete parser.finish;
    });
  });

  it('may break at any time', async () => {
    await client.send(`GET /healthz HTTP/1.1\r\n${HOST}\r\n`);
    expect((await client.answer())!.status).to.equal(200);
    const closed = new Promise((resolve) => socket.once('close', resolve));
    client.socket.resetAndDestroy();
    await closed;
    await server.expectAlive();
  });
});

/** Resolves when `count` changes no more. */
async function untilStill(count: () => number): Promise<void> {
  for (let before = -1; before !== count();) {
    before = count();
    await new Promise((resolve) => setTimeout(resolve, 200));
  }
}
