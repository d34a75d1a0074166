import { expect } from 'chai';
import { stub } from 'sinon';
import { settled, until } from '../../support/until.ts';
import type { RawClient } from '../raw-client.ts';
import { TestServer } from '../test-server.ts';

/** The fast path leaves requests in HTTP/1.0 to node:http. */
function requestOf(line: string, body = '', headers = ''): string {
  return `${line} HTTP/1.0\r\nHost: localhost\r\n${headers}Content-Length: ${body.length}\r\n\r\n${body}`;
}

describe('a client of node:http that closes its sending side', () => {
  let server: TestServer;
  let client: RawClient;

  beforeEach(async () => {
    server = await TestServer.start();
    client = await server.open();
  });

  afterEach(() => server.stop());

  async function sendAndClose(request: string): Promise<void> {
    client.socket.end(request);
    await until(() => server.listener.counts.koaRequests === 1);
    await settled();
  }

  for (const query of ['', '?min=1.c04d-41']) {
    it(`gets an answer that takes a while: /set/k${query}`, async () => {
      const answered = Promise.withResolvers<void>();
      server.stubs.route({ kind: 'forward', primaryUrl: 'http://primary' });
      server.stubs.forwardAnswer(async () => {
        await answered.promise;
        return { status: 200, headers: {}, body: Buffer.from('OK') };
      });
      await sendAndClose(requestOf(`POST /set/k${query}`, 'v'));
      answered.resolve();
      expect(await client.answer()).to.include({ status: 200, body: 'OK' });
      expect(await client.ended()).to.equal('');
    });
  }

  it('has left if it waits for /usage, which ends the scan', async () => {
    const measure = stub(server.node.reads, 'measureUsage').returns(new Promise(() => {}));
    client.socket.write(requestOf('GET /usage'));
    await until(() => measure.called);
    client.socket.end();
    expect(await client.answer()).to.equal(undefined);
    await until(() => measure.firstCall.args[1].aborted);
  });

  it('has left if its write waits for a position', async () => {
    const shown = Promise.withResolvers<void>();
    server.stubs.whenMissing(() => shown.promise);
    await sendAndClose(requestOf('POST /set/k?min=1.c04d-1000', 'v'));
    shown.resolve();
    expect(await client.answer()).to.equal(undefined);
    await settled();
    expect(await server.memory.keys()).to.deep.equal([]);
  });

  it('has left if its write waits for a primary', async () => {
    const elected = Promise.withResolvers<{ kind: 'local' }>();
    server.node.routing.writeRoute = () => elected.promise;
    await sendAndClose(requestOf('DELETE /del/k'));
    expect(await client.answer()).to.equal(undefined);
  });
});
