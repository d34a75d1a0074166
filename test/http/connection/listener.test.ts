import { expect } from 'chai';
import { once } from 'node:events';
import { connect } from 'node:net';
import { BodyBudget } from '../../../lib/base/body-budget.ts';
import { isShiplogError } from '../../../lib/base/errors.ts';
import { SILENT_LOGGER } from '../../../lib/env/observe/logger.ts';
import { RealClock } from '../../../lib/env/time/real-clock.ts';
import { HttpListener } from '../../../lib/http/connection/listener.ts';
import { OpenStreams } from '../../../lib/http/connection/open-streams.ts';
import { settled, until } from '../../support/until.ts';
import type { RawAnswer } from '../raw-client.ts';
import { TestServer, rawProblemOf } from '../test-server.ts';
import { requires } from '../../support/requires.ts';

const GET = 'GET /healthz HTTP/1.1\r\nHost: localhost\r\n\r\n';
const SET = 'POST /set/k HTTP/1.1\r\nHost: localhost\r\nContent-Length: 1\r\n\r\nx';

/** In chunks, so it goes to node:http, and with it what comes behind it. */
const WAITING_REQUEST =
  'GET /get/k?min=1.0001-99999&wait=5s HTTP/1.1\r\nHost: localhost\r\nTransfer-Encoding: ' +
  'chunked\r\n\r\n0\r\n\r\n';

describe('HttpListener', () => {
  it('names a port that is taken', async () => {
    const server = await TestServer.start();
    const second = new HttpListener({
      host: '127.0.0.1',
      port: server.port,
      handler: () => Promise.resolve(),
      streams: new OpenStreams(),
      clock: new RealClock(),
      logger: SILENT_LOGGER,
    });
    const failure = await second.listen().then(
      () => undefined,
      (error: unknown) => error,
    );
    expect(isShiplogError(failure, 'port-in-use')).to.equal(true);
    expect((failure as Error).message).to.include(`port ${server.port} of 127.0.0.1`);
    await server.stop();
  });

  it('says what to do about an address that this machine does not have', async () => {
    const listener = new HttpListener({
      host: '192.0.2.1',
      port: 0,
      handler: () => Promise.resolve(),
      streams: new OpenStreams(),
      clock: new RealClock(),
      logger: SILENT_LOGGER,
    });
    const failure = await listener.listen().then(
      () => undefined,
      (error: unknown) => error,
    );
    expect(isShiplogError(failure, 'no-such-address')).to.equal(true);
    expect((failure as Error).message)
      .to.include('192.0.2.1')
      .and.to.include('expected an address of this machine');
  });

  it('keeps connections open, and says so', async () => {
    const server = await TestServer.start();
    const client = await server.open();
    for (let round = 0; round < 3; round += 1) {
      await client.send(GET);
      const answer = await client.answer();
      expect(answer!.status).to.equal(200);
      expect(answer!.headers['keep-alive']).to.equal('timeout=75');
    }
    client.close();
    await server.stop();
  });

  it('answers pipelined requests in their order', async () => {
    const server = await TestServer.start();
    const client = await server.open();
    await client.send(SET + GET + SET + GET);
    const bodies = [];
    for (let round = 0; round < 4; round += 1) bodies.push((await client.answer())!.body);
    expect(bodies).to.deep.equal(['OK', 'primary\n', 'OK', 'primary\n']);
    client.close();
    await server.stop();
  });

  it('reads no more of what is pipelined behind a request than there is memory for its bodies', async () => {
    const requestBodies = new BodyBudget(1_000_000);
    const server = await TestServer.start({
      app: { requestBodies },
      limits: { readAheadBytesMax: 1_000_000 },
    });
    const shown = Promise.withResolvers<void>();
    server.stubs.whenMissing(() => shown.promise);
    const client = await server.open();
    const puts =
      `POST /set/k HTTP/1.1\r\nHost: localhost\r\nContent-Length: 60000\r\n\r\n${'x'.repeat(60_000)}`.repeat(
        300,
      );
    const sent = client.send(`${WAITING_REQUEST}${puts}`);
    await until(() => server.listener.inFlightCount >= 15);
    await settled();
    expect(server.listener.inFlightCount).to.be.lessThan(30);
    shown.resolve();
    await sent;
    expect((await client.answer())!.status).to.equal(404);
    for (let answered = 0; answered < 300; answered += 1) {
      expect((await client.answer())!.status).to.equal(200);
    }
    await until(() => requestBodies.usedBytes === 0);
    client.close();
    await server.stop();
  });

  it('reads no more heads behind a request than there is memory for them', async () => {
    const server = await TestServer.start({ limits: { readAheadBytesMax: 100_000 } });
    const shown = Promise.withResolvers<void>();
    server.stubs.whenMissing(() => shown.promise);
    const client = await server.open();
    // Each counts for some 12 KB.
    const gets =
      `GET /healthz HTTP/1.1\r\nHost: localhost\r\n${`a: ${'b'.repeat(100)}\r\n`.repeat(95)}\r\n`.repeat(200);
    const sent = client.send(`${WAITING_REQUEST}${gets}`);
    await until(() => server.listener.inFlightCount >= 8);
    await settled();
    expect(server.listener.inFlightCount).to.be.lessThan(30);
    shown.resolve();
    await sent;
    for (let answered = 0; answered < 201; answered += 1) {
      expect((await client.answer())!.status).to.equal(answered === 0 ? 404 : 200);
    }
    client.close();
    await server.stop();
  });

  it('takes no more connections than it may', async () => {
    const server = await TestServer.start({ limits: { connectionsMax: 2, connectionsPerAddressMax: 2 } });
    const clients = await Promise.all([server.open(), server.open()]);
    for (const client of clients) {
      await client.send(GET);
      expect((await client.answer())!.status).to.equal(200);
    }
    const third = await server.open();
    expect(await third.ended()).to.equal('');
    for (const client of [...clients, third]) client.close();
    await server.stop();
  });

  it('limits one address to half of the connections, and counts refusals', async function () {
    requires(this, 'linux');
    const server = await TestServer.start({ limits: { connectionsMax: 4 } });
    const greedy = await Promise.all([server.open(), server.open()]);
    const third = await server.open();
    expect(await third.ended()).to.equal('');
    const other = connect({ port: server.port, host: '127.0.0.1', localAddress: '127.0.0.2' });
    other.write(GET);
    const [answer] = (await once(other, 'data')) as [Buffer];
    expect(answer.toString()).to.match(/^HTTP\/1\.1 200/);
    expect(server.listener.counts.refusedConnections).to.equal(1);

    greedy[0].close();
    await until(() => server.listener.inFlightCount === 0);
    let answered: RawAnswer | undefined;
    while (answered === undefined) answered = await server.raw(GET);
    expect(answered.status).to.equal(200);
    for (const client of [...greedy, third]) client.close();
    other.destroy();
    await server.stop();
  });

  it('overlooks no header among very many, and refuses a head with more of them', async () => {
    const server = await TestServer.start();
    await server.post('/set/k', 'old');
    const put = (count: number): string =>
      `PUT /set/k HTTP/1.1\r\nHost: localhost\r\n${'a:\r\n'.repeat(count)}If-None-Match: ` +
      `*\r\nContent-Length: 3\r\n\r\nnew`;
    for (const count of [10, 98]) rawProblemOf(await server.raw(put(count)), 412, 'precondition-failed');
    for (const count of [99, 3_000]) rawProblemOf(await server.raw(put(count)), 431, 'head-too-large');
    await server.stop();
  });

  it('answers 503 above the number of requests that may wait', async () => {
    const server = await TestServer.start({ limits: { waitingRequestsMax: 2 } });
    const release = server.stubs.holdWrites();
    const waiting = await Promise.all([server.open(), server.open()]);
    for (const client of waiting) await client.send(SET);
    await until(() => server.listener.inFlightCount === 2);
    rawProblemOf(await server.raw(GET), 503, 'overloaded');
    const events = await server.raw(
      'GET /watch HTTP/1.1\r\nHost: localhost\r\nAccept: text/event-stream\r\n\r\n',
    );
    expect(events!.status, 'an EventSource would give up at 503').to.equal(200);
    expect(events!.body).to.contain('event: problem').and.contain('overloaded');
    release();
    for (const client of waiting) {
      expect((await client.answer())!.body).to.equal('OK');
      client.close();
    }
    await until(() => server.listener.inFlightCount === 0);
    await server.expectAlive();
    await server.stop();
  });

  it('executes nothing that follows a request refused for overload', async () => {
    const server = await TestServer.start({ isFast: false, limits: { waitingRequestsMax: 2 } });
    const release = server.stubs.holdWrites();
    const others = await Promise.all([server.open(), server.open()]);
    for (const client of others) await client.send(SET);
    await until(() => server.listener.inFlightCount === 2);
    const client = await server.open();
    await client.send(SET + SET.replace('/k', '/late'));
    expect((await client.answer())!.status).to.equal(503);
    release();
    expect(await client.ended()).to.equal('');
    for (const other of others) {
      expect((await other.answer())!.body).to.equal('OK');
      other.close();
    }
    expect(server.memory.get('late')).to.equal(undefined);
    client.close();
    await server.stop();
  });

  it('has nothing left of a connection that asks for a tunnel, whatever waits there', async () => {
    const server = await TestServer.start({ isFast: false });
    server.stubs.beforeWrite(() => new Promise(() => {}));
    const client = await server.open();
    await client.send(
      `${SET + SET}GET /export HTTP/1.1\r\nHost: ` +
        `localhost\r\n\r\nCONNECT example.org:443 HTTP/1.1\r\nHost: example.org\r\n\r\n`,
    );
    expect(await client.ended()).to.equal('');
    await until(() => server.listener.inFlightCount === 0);
    await server.listener.close({ graceMs: 60_000 });
    client.close();
  });

  it('ends the connection after a request that would change the protocol: what follows it in the same bytes is lost', async () => {
    const server = await TestServer.start();
    const upgrading = SET.replace(
      'Content-Length',
      'Connection: Upgrade, HTTP2-Settings\r\nUpgrade: h2c\r\nHTTP2-Settings: ' +
        'AAMAAABkAARAAAAAAAIAAAAA\r\nContent-Length',
    );
    for (const [request, body] of [
      [upgrading, 'OK'],
      [
        upgrading.replace('POST /set/k', 'GET /healthz').replace('Content-Length: 1\r\n\r\nx', '\r\n'),
        'primary\n',
      ],
    ] as const) {
      const client = await server.open();
      await client.send(request + SET.replace('/k', '/late'));
      const answer = await client.answer();
      expect(answer?.body).to.equal(body);
      expect(answer?.headers['connection']).to.equal('close');
      expect(await client.ended()).to.equal('');
      expect(server.memory.get('late')).to.equal(undefined);
      client.close();
    }
    await server.stop();
  });

  describe('close', () => {
    it('finishes what is in flight, takes nothing new and closes idle connections', async () => {
      const server = await TestServer.start();
      const release = server.stubs.holdWrites();
      const [busy, idle, silent] = await Promise.all([server.open(), server.open(), server.open()]);
      await idle.send(GET);
      expect((await idle.answer())!.status).to.equal(200);
      await busy.send(SET);
      await until(() => server.listener.inFlightCount === 1);

      const closed = server.listener.close({ graceMs: 10_000 });
      expect(await idle.ended()).to.equal('');
      const refused = await server.open().then(
        () => undefined,
        (error: unknown) => error,
      );
      expect(refused).to.be.instanceOf(Error);
      release();
      const answer = await busy.answer();
      expect(answer!.body).to.equal('OK');
      expect(answer!.headers['connection']).to.equal('close');
      await closed;
      await silent.ended();
      for (const client of [busy, idle, silent]) client.close();
    });

    for (const isFast of [true, false]) {
      it(`answers all that one connection has asked ${isFast ? 'in front of' : 'behind'} Koa`, async () => {
        const server = await TestServer.start({ isFast });
        const release = server.stubs.holdWrites();
        const client = await server.open();
        await client.send(SET + SET + SET);
        await until(() => server.listener.inFlightCount === 3);
        const closed = server.listener.close({ graceMs: 10_000 });
        release();
        const answers = [await client.answer(), await client.answer(), await client.answer()];
        expect(answers.map((answer) => answer?.body)).to.deep.equal(['OK', 'OK', 'OK']);
        expect(answers.map((answer) => answer?.headers['connection'])).to.deep.equal([
          'keep-alive',
          'keep-alive',
          'close',
        ]);
        await closed;
        client.close();
      });
    }

    it('lets a client that sends on read the answers that it has not read yet', async () => {
      const server = await TestServer.start();
      const release = server.stubs.holdWrites();
      const client = connect({ port: server.port, host: '127.0.0.1' });
      client.write(SET + SET);
      await until(() => server.listener.inFlightCount === 2);
      const closed = server.listener.close({ graceMs: 10_000 });
      client.write(SET.replace('/k', '/late'));
      await new Promise((resolve) => setTimeout(resolve, 20));
      release();
      await new Promise((resolve) => setTimeout(resolve, 50));
      // A reset would have taken the answers out of its kernel's hands.
      client.write(SET.replace('/k', '/later'));
      await new Promise((resolve) => setTimeout(resolve, 50));
      let received = '';
      for await (const chunk of client) received += String(chunk);
      expect(received.match(/HTTP\/1.1 200/g)).to.have.length(2);
      await closed;
      expect(server.memory.get('late')).to.equal(undefined);
    });

    it('is not held up by an upload that is broken off', async () => {
      for (const isFast of [true, false]) {
        const server = await TestServer.start({ isFast });
        const client = connect({ port: server.port, host: '127.0.0.1', allowHalfOpen: true });
        client.resume();
        client.write('POST /set/k?ack=local HTTP/1.1\r\nHost: localhost\r\nContent-Length: 100\r\n\r\nx');
        await until(() => server.listener.inFlightCount === 1);
        const closed = server.listener.close({ graceMs: 600_000 });
        client.end();
        await closed;
        client.destroy();
      }
    });

    it('answers a further request on a connection that was promised keep-alive', async () => {
      const server = await TestServer.start();
      await server.post('/set/big', 'x'.repeat(7_000_000));
      const reader = await server.open();
      reader.socket.pause();
      await reader.send(GET.replace('/healthz', '/get/big'));
      await until(() => server.listener.counts.fastRequests === 1);
      const release = server.stubs.holdWrites();
      const writer = await server.open();
      await writer.send(SET);
      await until(() => server.listener.inFlightCount === 1);
      await new Promise((resolve) => setTimeout(resolve, 50));
      const closed = server.listener.close({ graceMs: 600_000 });
      reader.socket.resume();
      expect((await reader.answer())!.headers['connection']).to.equal('keep-alive');
      await reader.send(GET);
      expect((await reader.answer())!.headers['connection']).to.equal('close');
      release();
      await closed;
      for (const client of [reader, writer]) client.close();
    });

    it('executes nothing that follows the last request of a connection', async () => {
      const server = await TestServer.start({ isFast: false });
      const release = server.stubs.holdWrites();
      const client = await server.open();
      await client.send(SET);
      await until(() => server.listener.inFlightCount === 1);
      const closed = server.listener.close({ graceMs: 10_000 });
      await client.send(SET.replace('/k', '/late'));
      await new Promise((resolve) => setTimeout(resolve, 20));
      release();
      expect((await client.answer())!.headers['connection']).to.equal('close');
      expect(await client.ended()).to.equal('');
      await closed;
      expect(server.memory.get('late')).to.equal(undefined);
      client.close();
    });

    it('ends streams after everything else, with whatever the node has to say', async () => {
      const server = await TestServer.start();
      let end = (): void => {};
      const ending = new Promise<void>((resolve) => (end = resolve));
      server.stubs.serve(() =>
        Promise.resolve({
          status: 200,
          headers: {},
          body: (async function* () {
            yield Buffer.from('frames');
            await ending;
            yield Buffer.from('the end');
          })(),
        }),
      );
      const release = server.stubs.holdWrites();
      const [stream, busy] = await Promise.all([server.open(), server.open()]);
      await stream.send('GET /wal HTTP/1.1\r\nHost: localhost\r\n\r\n');
      expect((await stream.answer({ bodiless: true }))!.status).to.equal(200);
      await busy.send(SET);
      await until(() => server.listener.inFlightCount === 2);

      const order: string[] = [];
      const closed = server.listener.close({
        graceMs: 10_000,
        endStreams: () => {
          order.push('streams');
          end();
        },
      });
      await new Promise((resolve) => setTimeout(resolve, 20));
      expect(order).to.deep.equal([]);
      release();
      expect((await busy.answer())!.body).to.equal('OK');
      expect(await stream.ended()).to.match(/frames\r\n7\r\nthe end\r\n0\r\n\r\n$/);
      expect(order).to.deep.equal(['streams']);
      await closed;
      for (const client of [stream, busy]) client.close();
    });

    it('does not wait for what was asked behind a stream, which goes on until it is ended', async () => {
      const server = await TestServer.start();
      const ending = Promise.withResolvers<void>();
      server.stubs.serve(async () => ({ status: 200, headers: {}, body: beforeAndAfter(ending.promise) }));
      const client = await server.open();
      await client.send(`GET /wal HTTP/1.1\r\nHost: localhost\r\n\r\n${GET}`);
      await client.answer({ bodiless: true });
      await settled();
      const cut = new Promise((resolve) => setTimeout(resolve, 5_000, 'cut'));
      expect(
        await Promise.race([server.listener.close({ graceMs: 5_000, endStreams: ending.resolve }), cut]),
      ).to.equal(undefined);
      client.close();
    });

    it('ends what becomes a stream only while it closes: an export that waited for its position', async () => {
      const server = await TestServer.start();
      await server.memory.putAll(
        Array.from({ length: 2_000 }, (_, index) => ({ key: String(index), value: 'x' })),
      );
      const shown = Promise.withResolvers<void>();
      server.stubs.whenMissing(() => shown.promise);
      server.stubs.beforeRow(() => new Promise((resolve) => setTimeout(resolve, 5)));
      const client = await server.open();
      await client.send('GET /export?min=9.abcd-999&wait=5s HTTP/1.1\r\nHost: localhost\r\n\r\n');
      await until(() => server.listener.inFlightCount === 1);
      const cut = new Promise((resolve) => setTimeout(resolve, 5_000, 'cut'));
      const closed = server.listener.close({ graceMs: 5_000 });
      shown.resolve();
      expect(await Promise.race([closed, cut])).to.equal(undefined);
      expect(await client.ended()).to.include('"code":"stopping"');
      client.close();
    });

    it('cuts what is not done within the grace', async () => {
      const server = await TestServer.start();
      server.stubs.beforeWrite(() => new Promise(() => {}));
      const client = await server.open();
      await client.send(SET);
      await until(() => server.listener.inFlightCount === 1);
      await server.listener.close({ graceMs: 50 });
      expect(await client.answer()).to.equal(undefined);
      client.close();
    });
  });
});

async function* beforeAndAfter(moment: Promise<void>): AsyncGenerator<Buffer> {
  yield Buffer.from('before');
  await moment;
  yield Buffer.from('after');
}
