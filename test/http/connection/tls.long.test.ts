import { expect } from 'chai';
import { mkdtemp, rm } from 'node:fs/promises';
import { connect } from 'node:net';
import { tmpdir } from 'node:os';
import type { ConnectionOptions, TLSSocket } from 'node:tls';
import { NO_TLS, type TlsCredentials } from '../../../lib/env/network/tls-credentials.ts';
import { RealClock } from '../../../lib/env/time/real-clock.ts';
import { connect as connectClient } from '../../../lib/client/index.ts';
import { SCOPES, covers } from '../../../lib/protocol/access-token.ts';
import { FakeClock } from '../../support/fake-clock.ts';
import { requires } from '../../support/requires.ts';
import { type IssueOptions, TestCa, identityIn } from '../../support/test-ca.ts';
import { until } from '../../support/until.ts';
import { DECLARED_ROUTES } from '../declared-routes.ts';
import { type RawAnswer, RawClient } from '../raw-client.ts';
import { TestServer, rawProblemOf } from '../test-server.ts';

const HOST = 'Host: localhost\r\n';
const GET = `GET /get/k HTTP/1.1\r\n${HOST}\r\n`;

describe('a node that speaks HTTPS', () => {
  let directory: string;
  let ca: TestCa;
  let tls: TlsCredentials;
  let server: TestServer;

  before(async function () {
    requires(this, 'openssl');
    directory = await mkdtemp(`${tmpdir()}/shiplog-https-`);
    ca = new TestCa(directory);
    tls = { ...NO_TLS, identity: identityIn(ca.issue('server')) };
  });
  after(() => rm(directory, { recursive: true, force: true }));
  afterEach(() => server.stop());

  function open(shown: ConnectionOptions = {}): Promise<RawClient> {
    return RawClient.open(server.port, { ca: ca.certificate, ...shown });
  }

  async function ask(request: string, shown?: ConnectionOptions): Promise<RawAnswer | undefined> {
    const client = await open(shown);
    await client.send(request);
    const answer = await client.answer();
    client.close();
    return answer;
  }

  it('does not take a connection for idle whose last answer is still on its way', async () => {
    const clock = FakeClock.withRealTurns();
    server = await TestServer.start({ tls, clock });
    const value = 'v'.repeat(16_000_000);
    await server.memory.put('k', value);
    const client = await open();
    client.socket.pause();
    await client.send(GET.replace(HOST, `${HOST}Connection: close\r\n`));
    await until(() => server.listener.counts.fastRequests === 1);
    await new Promise((resolve) => setImmediate(resolve));
    for (let second = 0; second < 100; second += 1) clock.advanceSync(1_000);
    client.socket.resume();
    expect((await client.answer())?.body.length).to.equal(value.length);
    client.close();
  });

  /** For a client. */
  function shownBy(name: string, options: IssueOptions, issuer = ca): ConnectionOptions {
    const { certificates, key } = identityIn(issuer.issue(name, options));
    return { cert: certificates, key };
  }

  it('answers what comes as over plain HTTP, several requests on a connection, and bytes that are none', async () => {
    server = await TestServer.start({ tls });
    const client = await open();
    await client.send(`POST /set/k HTTP/1.1\r\n${HOST}Content-Length: 5\r\n\r\nvalue`);
    expect((await client.answer())!.body).to.equal('OK');
    await client.send(GET + GET);
    for (let count = 0; count < 2; count += 1) expect((await client.answer())!.body).to.equal('value');
    await client.send('no HTTP\r\n\r\n');
    rawProblemOf(await client.answer(), 400, 'bad-request');
    await client.ended();
    // An answer before the end of the body arrives whole, and then the connection ends.
    const early = await open();
    await early.send(
      `POST /set/${'k'.repeat(2_000)} HTTP/1.1\r\n${HOST}Content-Length: ` +
        `1000000\r\n\r\n${'x'.repeat(100_000)}`,
    );
    rawProblemOf(await early.answer(), 400, 'bad-key');
    await early.ended();
    // Who has said all it has to say is still answered.
    const half = await open();
    half.socket.end(GET);
    expect((await half.answer())!.body).to.equal('value');
  });

  it('drops clients that take too long for the handshake', async () => {
    server = await TestServer.start({ tls, limits: { headersTimeoutMs: 200 } });
    const silent = connect(server.port, '127.0.0.1').on('error', () => {});
    await new Promise((resolve) => silent.once('close', resolve).resume());
    expect((await ask(GET))!.status).to.equal(404);
  });

  it('tells a plain client to use https://, also during an upload, and logs that once', async () => {
    const warnings: string[] = [];
    server = await TestServer.start({ tls, onWarning: (message) => void warnings.push(message) });
    const head = `HTTP/1.1\r\n${HOST}User-Agent: curl/8.0\r\n`;
    const upload = `PUT /set/k ${head}Content-Length: 500000\r\n\r\n${'v'.repeat(500_000)}`;
    const ofRuntime = `DELETE /del/k HTTP/1.1\r\n${HOST}User-Agent: node\r\n\r\n`;
    for (const request of [`DELETE /del/k ${head}\r\n`, upload, GET, ofRuntime]) {
      const plain = await RawClient.open(server.port);
      await plain.send(request);
      const answer = await plain.answer();
      rawProblemOf(answer, 400, 'bad-request');
      expect(answer!.body).to.include('https://');
      await plain.ended();
      plain.close();
    }
    expect(warnings.filter((message) => message.includes('plain HTTP'))).to.have.length(1);
    expect((await ask(GET))!.status).to.equal(404);
  });

  it('does not refuse a forwarded write with a 400, which the replica would pass on to its client', async () => {
    server = await TestServer.start({ tls });
    const plain = await RawClient.open(server.port);
    await plain.send(`DELETE /del/k HTTP/1.1\r\n${HOST}user-agent: curl/8.0\r\nshiplog-forwarded: b\r\n\r\n`);
    expect(await plain.ended()).to.equal('');
  });

  it("lets Shiplog's client report that its URL lacks https, with or without fetch", async () => {
    server = await TestServer.start({ tls });
    for (const options of [{}, { fetch }]) {
      const client = connectClient(`http://127.0.0.1:${server.port}`, options);
      const error = await client.set('k', 'v').catch((failure: unknown) => failure);
      expect(error).to.include({ code: 'bad-config' });
    }
  });

  it('stops without waiting for a handshake that does not come', async () => {
    server = await TestServer.start({ tls });
    const silent = connect(server.port, '127.0.0.1')
      .on('error', () => {})
      .resume();
    await new Promise((resolve) => silent.once('connect', resolve));
    // Accepted after the first one.
    expect((await ask(GET))!.status).to.equal(404);
    const closed = new Promise((resolve) => silent.once('close', resolve));
    await server.stop();
    await closed;
  });

  describe('and asks clients for certificates', () => {
    beforeEach(async () => {
      server = await TestServer.start({ tls: { ...tls, clientCas: ca.certificate } });
    });

    it('lets each do what its scopes are for, on every route', async () => {
      for (const held of SCOPES) {
        const shown = shownBy(held, { altNames: `DNS:localhost,URI:urn:shiplog:scope:${held}` });
        const client = await open(shown);
        for (const [route, { scope: needed }] of DECLARED_ROUTES) {
          const [method, path] = route.split(' ') as [string, string];
          const isRefused = needed !== 'open' && !covers(held, needed);
          // One that is let in may answer for ever.
          if (!isRefused && needed !== 'open' && needed !== held) continue;
          const each = isRefused ? client : await open(shown);
          await each.send(
            `${method} ${path}${path.endsWith('/') && path !== '/' ? 'key' : ''} ` +
              `HTTP/1.1\r\n${HOST}${method === 'GET' ? '' : 'Content-Length: 0\r\n'}\r\n`,
          );
          const answer = await each.answer();
          if (isRefused) rawProblemOf(answer, 403, 'certificate-required');
          else expect(answer!.body, `${held} ${route}`).to.not.include('"code":"certificate-required"');
          if (each !== client) each.close();
        }
        client.close();
      }
    });

    it('allows only health checks to a client without a valid certificate', async () => {
      const reader = 'URI:urn:shiplog:scope:client-read';
      const cases: Readonly<Record<string, ConnectionOptions>> = {
        none: {},
        expired: shownBy('expired', { altNames: reader, days: -1 }),
        strange: shownBy('strange', { altNames: reader }, new TestCa(directory, 'stranger')),
        scopeless: shownBy('scopeless', { altNames: 'DNS:client-read' }),
        pretending: shownBy('pretending', { altNames: `URI:urn:shiplog:scope:client-reader,DNS:${reader}` }),
      };
      for (const [name, shown] of Object.entries(cases)) {
        const answer = await ask(GET, shown);
        expect(rawProblemOf(answer, 403, 'certificate-required')['detail'], name).to.include(
          'no valid certificate that names a scope',
        );
        expect((await ask(`GET /healthz HTTP/1.1\r\n${HOST}\r\n`, shown))!.status).to.equal(200);
      }
      expect((await ask(GET, shownBy('reader', { altNames: reader })))!.status).to.equal(404);
    });

    it('takes a resumed session for what it was', async () => {
      for (const [shown, status] of [
        [{}, 403],
        [shownBy('reader', { altNames: 'URI:urn:shiplog:scope:client-read' }), 404],
        [shownBy('reader', { altNames: 'URI:shiplog://scope/client-read' }), 404],
      ] as const) {
        const first = await open(shown);
        const session = new Promise<Buffer>((resolve) => first.socket.once('session', resolve));
        await first.send(GET);
        expect((await first.answer())!.status).to.equal(status);
        const again = await open({ ...shown, session: await session });
        expect((again.socket as TLSSocket).isSessionReused()).to.equal(true);
        await again.send(GET);
        expect((await again.answer())!.status).to.equal(status);
        for (const client of [first, again]) client.close();
      }
    });

    it('refuses a resumed session whose certificate has expired', async () => {
      await server.stop();
      const clock = new RealClock();
      server = await TestServer.start({ tls: { ...tls, clientCas: ca.certificate }, clock });
      const shown = shownBy('reader', { altNames: 'URI:urn:shiplog:scope:client-read', days: 2 });
      const first = await open(shown);
      const session = new Promise<Buffer>((resolve) => first.socket.once('session', resolve));
      await first.send(GET);
      expect((await first.answer())!.status).to.equal(404);
      clock.wallMs = () => Date.now() + 3 * 86_400_000;
      rawProblemOf(await ask(GET, { ...shown, session: await session }), 403, 'certificate-required');
      first.close();
    });

    it('forgets sessions when the CAs of clients change', async () => {
      const shown = shownBy('reader', { altNames: 'URI:urn:shiplog:scope:client-read' });
      const first = await open(shown);
      const session = new Promise<Buffer>((resolve) => first.socket.once('session', resolve));
      await first.send(GET);
      expect((await first.answer())!.status).to.equal(404);
      server.listener.replaceCredentials({ ...tls, clientCas: new TestCa(directory, 'next').certificate });
      rawProblemOf(await ask(GET, { ...shown, session: await session }), 403, 'certificate-required');
      first.close();
    });

    it('has the fast path answer those who may write', async () => {
      const client = await open(shownBy('writer', { altNames: 'URI:urn:shiplog:scope:client-write' }));
      await client.send(`POST /set/k HTTP/1.1\r\n${HOST}Content-Length: 5\r\n\r\nvalue`);
      expect((await client.answer())!.body).to.equal('OK');
      expect(server.listener.counts).to.include({ fastRequests: 1, koaRequests: 0 });
      client.close();
    });
  });
});
