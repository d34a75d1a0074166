import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { createShardedAdapter } from '@socket.io/redis-adapter';
import { expect } from 'chai';
import { Redis } from 'ioredis';
import { Server } from 'socket.io';
import { io } from 'socket.io-client';
import { TestCluster, eventually } from '../../support/cluster.ts';
import { spawnGateway } from '../gateway-process.ts';

const ROOM = 'lobby';
const MESSAGES_PER_PHASE = 100;

/** Starts a server of Socket.IO, and a client that is in its room. */
async function startSite(
  stack: AsyncDisposableStack,
  gatewayPort: number,
): Promise<{ server: Server; received: number[] }> {
  const connectRedis = async (): Promise<Redis> => {
    const redis = new Redis(gatewayPort, '127.0.0.1');
    stack.defer(async () => void (await redis.quit()));
    // ioredis fails its own handshake if a subscription begins in the middle of it.
    await once(redis, 'ready');
    return redis;
  };
  const http = createServer();
  const server = new Server(http, {
    adapter: createShardedAdapter(await connectRedis(), await connectRedis()),
  });
  stack.defer(() => server.close());
  server.on('connection', (socket) => void socket.join(ROOM));
  await once(http.listen(0, '127.0.0.1'), 'listening');

  const received: number[] = [];
  const client = io(`http://127.0.0.1:${(http.address() as AddressInfo).port}`, {
    transports: ['websocket'],
  });
  stack.defer(() => void client.close());
  client.on('number', (number: number) => received.push(number));
  return { server, received };
}

describe("Socket.IO's sharded adapter on two gateways", () => {
  let cluster: TestCluster;

  before(async () => {
    cluster = await TestCluster.create();
  });
  after(() => cluster.dispose());

  it("sends a room's messages to the other server once and in order, also through a failover", async () => {
    const [primary, replica] = await cluster.startPair({ arbiter: `file://${cluster.directory}/arbiter` });
    await using stack = new AsyncDisposableStack();
    const near = await startSite(stack, stack.use(await spawnGateway([primary, replica])).port);
    const farGateway = stack.use(await spawnGateway([replica, primary]));
    const far = await startSite(stack, farGateway.port);
    const control = stack.adopt(new Redis(farGateway.port, '127.0.0.1'), (redis) => redis.disconnect());
    const sent: number[] = [];
    const send = (): void => {
      for (let count = 0; count < MESSAGES_PER_PHASE; count += 1) {
        near.server.to(ROOM).emit('number', sent.push(sent.length) - 1);
      }
    };

    await eventually(async () => {
      const [, count] = (await control.call('pubsub', 'shardnumsub', `socket.io#/#${ROOM}#`)) as [
        string,
        number,
      ];
      return count === 2;
    });
    await eventually(async () => (await replica.status()).failover!.isPossible);
    send();
    await eventually(() => far.received.length > 0);
    send();
    await primary.kill();
    send();
    await eventually(() => far.received.at(-1) === sent.at(-1));
    expect(far.received).to.deep.equal(sent);
    expect(await near.server.in(ROOM).fetchSockets()).to.have.length(2);
  });
});
