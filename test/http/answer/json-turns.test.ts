/** JSON of the largest value takes most of a second to make. */
import { expect } from 'chai';

import { BodyBudget } from '../../../lib/base/body-budget.ts';
import { TestServer } from '../test-server.ts';

const ASK = 'HTTP/1.1\r\nHost: localhost\r\nAccept: application/json\r\n\r\n';
const REQUESTS = {
  get: `GET /get/k ${ASK}`,
  mget: 'POST /mget HTTP/1.1\r\nHost: localhost\r\nContent-Length: 14\r\n\r\n{"keys":["k"]}',
};

describe('large values as JSON', () => {
  let server: TestServer;
  const largeAnswers = new BodyBudget(8_000_000);
  beforeEach(async () => {
    server = await TestServer.start({ app: { largeAnswers } });
    await server.post('/set/k', '\u0001'.repeat(1_000_000));
  });
  afterEach(() => server.stop());

  for (const [name, request] of Object.entries(REQUESTS)) {
    it(`are made after what others ask at the same time, and only where there may be room for them: ${name}`, async () => {
      const clients = await Promise.all(Array.from({ length: 4 }, () => server.open()));
      for (const client of clients) {
        await client.send(`GET /healthz ${ASK}`);
        await client.answer();
      }
      let bytesBefore: number | undefined;
      const { report } = server.node;
      const health = report.health.bind(report);
      report.health = () => {
        bytesBefore = largeAnswers.usedBytes;
        return health();
      };
      for (const [index, client] of clients.entries()) {
        client.socket.write(index < 3 ? request : `GET /healthz ${ASK}`);
      }
      const statuses = await Promise.all(clients.map(async (client) => (await client.answer())?.status));
      expect(bytesBefore).to.equal(0);
      expect(
        statuses.filter((status) => status === 503),
        statuses.join(' '),
      ).to.have.length(2);
      for (const client of clients) client.close();
    });
  }

  it('need no memory if the client has them cached', async () => {
    const headers = { accept: 'application/json' };
    const etag = (await server.fetch('/get/k', { method: 'HEAD', headers })).headers.get('etag')!;
    largeAnswers.take(7_000_000);
    const statuses = [];
    for (const condition of [{}, { 'if-none-match': etag }, { 'if-match': '"1.c04d-9999"' }]) {
      const answer = await server.fetch('/get/k', { headers: { ...headers, ...condition } });
      statuses.push(answer.status);
      await answer.text();
    }
    largeAnswers.take(-7_000_000);
    expect(statuses).to.deep.equal([503, 304, 412]);
  });

  it('are not encoded only to report their length', async () => {
    const answer = await server.fetch('/get/k', { method: 'HEAD', headers: { accept: 'application/json' } });
    expect([
      answer.status,
      answer.headers.get('content-length'),
      answer.headers.get('content-type'),
    ]).to.deep.equal([200, null, 'application/json']);
  });
});
