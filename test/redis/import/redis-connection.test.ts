import { once } from 'node:events';
import { type AddressInfo, type Socket, createServer } from 'node:net';
import { expect } from 'chai';
import { parseRedisUrl } from '../../../lib/redis/import/redis-address.ts';
import { RedisConnection, RedisError } from '../../../lib/redis/import/redis-connection.ts';

async function failureAt(serve: (socket: Socket) => void, path = ''): Promise<RedisError> {
  await using server = createServer((socket) => serve(socket.on('error', () => {}).resume()));
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const address = parseRedisUrl(`redis://127.0.0.1:${(server.address() as AddressInfo).port}${path}`);
  const outcome: unknown = await RedisConnection.open(address, undefined).then(
    (connection) => connection.close(),
    (error: unknown) => error,
  );
  expect(outcome).to.be.instanceOf(RedisError);
  return outcome as RedisError;
}

describe('a connection to Redis names the cause', () => {
  for (const [cause, reply, exitReason] of [
    ['is full', 'ERR max number of clients reached', 'retryLater'],
    ['is in protected mode', 'DENIED Redis is running in protected mode because …', 'noPermission'],
  ] as const) {
    it(`if the server ${cause}`, async () => {
      const error = await failureAt((socket) => socket.end(`-${reply}\r\n`));
      expect(error.message).to.include(cause);
      expect(error.exitReason).to.equal(exitReason);
    });
  }

  it('if the server is a Sentinel, which has no databases', async () => {
    const replyTo = (request: Buffer): string =>
      request.includes('HELLO') ? '*2\r\n+mode\r\n+sentinel\r\n' : '-ERR unknown command\r\n';
    const error = await failureAt(
      (socket) => socket.on('data', (request: Buffer) => socket.write(replyTo(request))),
      '/1',
    );
    expect(error.message).to.include('is a Sentinel');
  });
});
