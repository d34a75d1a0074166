import { expect } from 'chai';

import { BodyBudget } from '../../../lib/base/body-budget.ts';
import { collectGarbage } from '../../support/collect-garbage.ts';
import { settled, until } from '../../support/until.ts';
import { TestServer } from '../test-server.ts';

describe('an answer that its client does not read', () => {
  it('is in memory once, as bytes', async () => {
    const largeAnswers = new BodyBudget(100_000_000);
    const server = await TestServer.start({ app: { largeAnswers } });
    // In JSON each takes six bytes, and with one character beyond Latin-1 twice as many in the heap.
    await server.post('/set/k', `${'\u0001'.repeat(4_000_000)}€`);
    collectGarbage();
    const before = process.memoryUsage().heapUsed;
    const client = await server.open();
    client.socket.pause();
    client.socket.write('GET /get/k HTTP/1.1\r\nHost: localhost\r\nAccept: application/json\r\n\r\n');
    await until(() => largeAnswers.usedBytes > 0);
    await settled();
    collectGarbage();
    expect((process.memoryUsage().heapUsed - before) / 2 ** 20, 'MiB').to.be.below(20);
    client.close();
    await server.stop();
  });
});
