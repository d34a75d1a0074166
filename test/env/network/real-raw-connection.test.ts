import { once } from 'node:events';
import { type AddressInfo, type Server, type Socket, createServer } from 'node:net';
import { type Server as TlsServer, createServer as createTlsServer } from 'node:tls';
import { expect } from 'chai';
import { RealClock } from '../../../lib/env/time/real-clock.ts';
import { realRawConnect } from '../../../lib/env/network/real-raw-connection.ts';
import { NO_TLS } from '../../../lib/env/network/tls-credentials.ts';
import { TransportError } from '../../../lib/env/network/transport.ts';
import { requires } from '../../support/requires.ts';
import { type IssuedCertificate, TestCa, identityIn } from '../../support/test-ca.ts';
import { rejectionOf } from '../rejection.ts';
import { makeTemporaryDirectory } from '../temporary-directory.ts';

describe('the raw connection', () => {
  const connect = realRawConnect(new RealClock());
  let server: Server;
  let url: string;
  let accepted: Promise<Socket>;

  beforeEach(async () => {
    server = createServer();
    accepted = once(server, 'connection').then(([socket]) => socket as Socket);
    await once(server.listen(0, '127.0.0.1'), 'listening');
    url = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
  });
  afterEach(async () => {
    server.close();
    (await accepted.catch(() => undefined))?.destroy();
  });

  function ignore(): { onBytes: () => void; onLost: (error: Error) => void } {
    return { onBytes: () => {}, onLost: () => {} };
  }

  it('sends buffers in their order, and hands over what comes, piece by piece', async () => {
    const large = Buffer.alloc(300_000, 'x');
    const received: Buffer[] = [];
    let size = 0;
    const all = Promise.withResolvers<void>();
    const connection = await connect(url, {
      // The memory is used again: who keeps it copies it.
      onBytes: (bytes) => {
        received.push(Buffer.from(bytes));
        size += bytes.length;
        if (size === large.length + 4) all.resolve();
      },
      onLost: (error) => all.reject(error),
    });
    const peer = await accepted;
    peer.pipe(peer);
    connection.write([Buffer.from('a'), large, Buffer.from('bc')]);
    connection.write([Buffer.from('d')]);
    await all.promise;
    const echo = Buffer.concat(received);
    expect(received.length).to.be.above(1);
    expect(echo.subarray(0, 1).toString()).to.equal('a');
    expect(echo.subarray(1, -3).equals(large)).to.equal(true);
    expect(echo.subarray(-3).toString()).to.equal('bcd');
    connection.close();
  });

  it('says once that the peer is gone', async () => {
    const losses: Error[] = [];
    const lost = Promise.withResolvers<void>();
    await connect(url, {
      onBytes: () => {},
      onLost: (error) => {
        losses.push(error);
        lost.resolve();
      },
    });
    (await accepted).end();
    await lost.promise;
    await new Promise((done) => setTimeout(done, 30));
    expect(losses.map(String)).to.deep.equal(['Error: the connection was closed']);
  });

  it('is quiet once it was closed here', async () => {
    let calls = 0;
    const connection = await connect(url, { onBytes: () => (calls += 1), onLost: () => (calls += 1) });
    const peer = await accepted;
    connection.close();
    peer.on('error', () => {}).write('late');
    await once(peer, 'close');
    await new Promise((done) => setTimeout(done, 30));
    expect(calls).to.equal(0);
  });

  it('says that nobody listens', async () => {
    server.close();
    await once(server, 'close');
    accepted = Promise.reject(new Error('nobody came'));
    accepted.catch(() => {});
    const error = await rejectionOf(connect(url, ignore()));
    expect(error).to.be.instanceOf(TransportError);
    expect(String(error)).to.contain(url).and.to.contain('ECONNREFUSED');
  });
});

describe('the raw connection over TLS', () => {
  let directory: { path: string; remove: () => Promise<void> };
  let ca: TestCa;
  let server: TlsServer;
  let received: string;
  const connect = realRawConnect(new RealClock(), () => ({ ...NO_TLS, serverCas: ca.certificate }));

  before(async function () {
    requires(this, 'openssl');
    directory = await makeTemporaryDirectory();
    ca = new TestCa(directory.path);
  });
  after(() => directory?.remove());
  afterEach(() => void server.close());

  async function serve(issued: IssuedCertificate): Promise<string> {
    const { certificates, key } = identityIn(issued);
    received = '';
    server = createTlsServer(
      { cert: certificates, key },
      (socket) =>
        void socket
          .on('data', (bytes) => (received += String(bytes)))
          .on('error', () => {})
          .pipe(socket),
    );
    await once(server.listen(0, '127.0.0.1'), 'listening');
    return `https://127.0.0.1:${(server.address() as AddressInfo).port}`;
  }

  it('sends buffers in their order, and hands over what comes', async () => {
    const url = await serve(ca.issue('server'));
    const large = 'x'.repeat(300_000);
    const echoed = Promise.withResolvers<string>();
    let echo = '';
    const connection = await connect(url, {
      onBytes: (bytes) => {
        echo += bytes.toString();
        if (echo.length === large.length + 4) echoed.resolve(echo);
      },
      onLost: echoed.reject,
    });
    connection.write([Buffer.from('a'), Buffer.from(large), Buffer.from('bc')]);
    connection.write([Buffer.from('d')]);
    expect((await echoed.promise) === `a${large}bcd`).to.equal(true);
    connection.close();
  });

  it('sends nothing to a server that can not prove its name, and says why', async () => {
    const cases: readonly [IssuedCertificate, RegExp][] = [
      [
        new TestCa(directory.path, 'stranger').issue('by-a-stranger'),
        /no trusted CA has signed its certificate/,
      ],
      [ca.issue('elsewhere', { altNames: 'DNS:elsewhere.example' }), /does not match certificate's altnames/],
    ];
    for (const [issued, reason] of cases) {
      const url = await serve(issued);
      const error = await rejectionOf(connect(url, { onBytes: () => {}, onLost: () => {} }));
      expect(error).to.be.instanceOf(TransportError);
      expect(error.message).to.match(reason);
      expect(received).to.equal('');
      server.close();
    }
  });
});
