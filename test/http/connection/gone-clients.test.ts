import { expect } from 'chai';
import { LIMITS } from '../../../lib/base/limits.ts';
import { BodyBudget } from '../../../lib/base/body-budget.ts';
import { settled, until } from '../../support/until.ts';
import { TestServer, type TestServerOptions } from '../test-server.ts';

const MIN = 'min=1.c04d-1000&wait=60s';

function requestOf(line: string, body = ''): string {
  return `${line} HTTP/1.1\r\nHost: localhost\r\nContent-Length: ${body.length}\r\n\r\n${body}`;
}

/** Who gave up has looked what became of its request, and decided: nothing may come of that afterwards. */
describe('a client that leaves while it waits', () => {
  let server: TestServer;

  afterEach(() => server.stop());

  /** The position comes when the client has gone. */
  async function leaveDuring(request: string, options: TestServerOptions = {}): Promise<void> {
    server = await TestServer.start(options);
    await server.post('/set/early', 'x'.repeat(100_000));
    const shown = Promise.withResolvers<void>();
    let isWaiting = false;
    server.stubs.whenMissing(() => {
      isWaiting = true;
      return shown.promise;
    });
    const client = await server.open();
    await client.send(request);
    await until(() => isWaiting);
    client.close();
    await settled();
    shown.resolve();
    await settled();
  }

  for (const request of [
    requestOf(`POST /set/late?${MIN}`, 'x'),
    requestOf(`DELETE /del/early?${MIN}`),
    requestOf(`POST /batch?${MIN}`, '{"operations":[{"set":"late","value":"x"}]}'),
  ]) {
    it(`writes nothing: ${request.slice(0, 12)}`, async () => {
      await leaveDuring(request);
      expect(await server.memory.keys()).to.deep.equal(['early']);
    });
  }

  it('writes nothing if it left while the primary was changing', async () => {
    server = await TestServer.start();
    const settledRole = Promise.withResolvers<void>();
    let isAsked = false;
    server.node.routing.writeRoute = async () => {
      isAsked = true;
      await settledRole.promise;
      return { kind: 'local' };
    };
    const client = await server.open();
    await client.send(requestOf('POST /set/late?ack=local', 'x'));
    await until(() => isAsked);
    client.close();
    await settled();
    settledRole.resolve();
    await settled();
    expect(await server.memory.keys()).to.deep.equal([]);
  });

  it('gives back the memory for a large answer', async () => {
    const largeAnswers = new BodyBudget(LIMITS.requestBodiesBytesMax);
    await leaveDuring(requestOf(`GET /get/early?${MIN}`), { app: { largeAnswers } });
    expect(largeAnswers.usedBytes).to.equal(0);
  });

  for (const line of [`GET /export?${MIN}`, `POST /import?${MIN}`]) {
    it(`leaves no stream behind: ${line.slice(0, 12)}`, async () => {
      await leaveDuring(requestOf(line, line.startsWith('POST') ? '{"key":"a","value":"1"}\n' : ''));
      expect({ streams: server.streams.responses().length, errors: server.errors }).to.deep.equal({
        streams: 0,
        errors: [],
      });
    });
  }

  it('stops waiting, so that the limit on waiting requests holds', async () => {
    server = await TestServer.start();
    let waitingCount = 0;
    server.stubs.whenMissing(async (_position, _waitMs, signal) => {
      waitingCount += 1;
      await new Promise<void>((resolve) => signal?.addEventListener('abort', () => resolve()));
      waitingCount -= 1;
    });
    const client = await server.open();
    await client.send(requestOf(`GET /get/x?${MIN}`));
    await until(() => waitingCount === 1);
    client.close();
    await until(() => waitingCount === 0);
  });
});
