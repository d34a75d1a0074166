/**
 * A body that nobody reads yet: whoever sends one may have no token, and wait behind an answer that he does
 * not take.
 */
import { expect } from 'chai';

import { settled } from '../../support/until.ts';
import { TestServer } from '../test-server.ts';
import { collectGarbage } from '../../support/collect-garbage.ts';

describe('a body in chunks of one byte', () => {
  let server: TestServer;
  let shown: PromiseWithResolvers<void>;
  beforeEach(async () => {
    server = await TestServer.start();
    shown = Promise.withResolvers<void>();
    server.stubs.whenMissing(() => shown.promise);
  });
  afterEach(() => server.stop());

  const letters = 'abcdefghijklmnopqrstuvwxyz'.repeat(3_000);
  const chunks = `${Array.from(letters, (letter) => `1\r\n${letter}\r\n`).join('')}0\r\n\r\n`;
  const waiting = 'GET /get/k?min=9.abcd-999&wait=60s HTTP/1.1\r\nHost: localhost\r\n';

  for (const [where, head] of [
    ['of a request that waits', `${waiting}Transfer-Encoding: chunked\r\n\r\n`],
    [
      'of one behind it',
      `${waiting}\r\nPOST /set/k HTTP/1.1\r\nHost: localhost\r\nTransfer-Encoding: chunked\r\n\r\n`,
    ],
  ] as const) {
    it(`takes no more memory than it has bytes, mostly: ${where}`, async () => {
      collectGarbage();
      const before = process.memoryUsage().heapUsed;
      const clients = await Promise.all(Array.from({ length: 8 }, () => server.open()));
      for (const client of clients) client.socket.write(head + chunks);
      for (let count = 0; count < 20; count += 1) await settled();
      collectGarbage();
      expect((process.memoryUsage().heapUsed - before) / 2 ** 20, 'MiB').to.be.below(16);
      for (const client of clients) client.close();
      shown.resolve();
    });
  }

  it('arrives as it was sent, however it waited (slow)', async () => {
    const client = await server.open();
    client.socket.write(
      `${waiting}\r\nPOST /set/late HTTP/1.1\r\nHost: localhost\r\nContent-Type: ` +
        `text/plain\r\nTransfer-Encoding: chunked\r\n\r\n${chunks}`,
    );
    for (let count = 0; count < 20; count += 1) await settled();
    shown.resolve();
    expect((await client.answer())?.status).to.equal(404);
    expect((await client.answer())?.body).to.equal('OK');
    expect(await (await server.fetch('/get/late')).text()).to.equal(letters);

    const line = JSON.stringify({ key: 'line', value: letters });
    client.socket.write(
      `POST /import HTTP/1.1\r\nHost: localhost\r\nTransfer-Encoding: ` +
        `chunked\r\n\r\n${Array.from(line, (letter) => `1\r\n${letter}\r\n`).join('')}0\r\n\r\n`,
    );
    expect((await client.answer())?.status).to.equal(200);
    expect(await (await server.fetch('/get/line')).text()).to.equal(letters);
    client.close();
  });
});
