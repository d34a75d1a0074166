/** Who may not write must not be able to keep those out who may. */
import { expect } from 'chai';

import { BodyBudget } from '../../../lib/base/body-budget.ts';
import { settled } from '../../support/until.ts';
import { TestServer } from '../test-server.ts';
import { collectGarbage } from '../../support/collect-garbage.ts';
const READER = 'r'.repeat(43);
const WRITER = 'w'.repeat(43);

describe('the memory for request bodies', () => {
  let server: TestServer;
  beforeEach(async () => {
    server = await TestServer.start({
      app: { requestBodies: new BodyBudget(1_000_000) },
      tokens: [
        { scope: 'client-read', secret: READER },
        { scope: 'client-write', secret: WRITER },
      ],
    });
  });
  afterEach(() => server.stop());

  async function expectWritable(): Promise<void> {
    // Both ways: behind Koa, and in front of it.
    for (const headers of [{ 'x-a': 'b' }, {}]) {
      const answer = await server.post('/set/k', 'value', { ...headers, authorization: `Bearer ${WRITER}` });
      expect(answer.status, await answer.text()).to.equal(200);
    }
  }

  it('is not taken by requests that wait for their turn, and bear no token', async () => {
    const shown = Promise.withResolvers<void>();
    server.stubs.whenMissing(() => shown.promise);
    const client = await server.open();
    // Any answer that is not out yet does; one that nobody reads, too, and that takes no token.
    await client.send(
      `GET /get/k?min=9.abcd-999&wait=60s HTTP/1.1\r\nHost: localhost\r\nAuthorization: ` +
        `Bearer ${READER}\r\n\r\n`,
    );
    const post = `POST /set/k HTTP/1.1\r\nHost: localhost\r\nContent-Length: 50000\r\n\r\n${'x'.repeat(50_000)}`;
    client.socket.write(post.repeat(40));
    for (let count = 0; count < 20; count += 1) await settled();
    await expectWritable();
    client.close();
    shown.resolve();
  });

  it('is not taken by who only reads', async () => {
    const client = await server.open();
    await client.send(
      `POST /mget HTTP/1.1\r\nHost: localhost\r\nAuthorization: Bearer ${READER}\r\nContent-Length: ` +
        `999999\r\n\r\n`,
    );
    await settled();
    await expectWritable();
    client.close();
  });

  it('is bounded for heads that wait for their turn, too (slow)', async () => {
    const shown = Promise.withResolvers<void>();
    server.stubs.whenMissing(() => shown.promise);
    const clients = await Promise.all(Array.from({ length: 4 }, () => server.open()));
    const heap = (): number => {
      collectGarbage();
      return process.memoryUsage().heapUsed;
    };
    const before = heap();
    for (const [index, client] of clients.entries()) {
      await client.send(
        `GET /get/k?min=9.abcd-999&wait=60s HTTP/1.1\r\nHost: localhost\r\nAuthorization: ` +
          `Bearer ${READER}\r\n\r\n`,
      );
      for (let count = 0; count < 250; count += 1) {
        // No token, and 15 KiB each.
        const headers = Array.from({ length: 980 }, (_, at) => `X${index}-${count}-${at}: v\r\n`).join('');
        client.socket.write(`GET /get/k HTTP/1.1\r\nHost: localhost\r\n${headers}\r\n`);
        if (count % 4 === 0) await settled();
      }
    }
    for (let count = 0; count < 20; count += 1) await settled();
    expect((heap() - before) / 2 ** 20, 'MiB').to.be.below(48);
    for (const client of clients) client.close();
    shown.resolve();
  });
});
