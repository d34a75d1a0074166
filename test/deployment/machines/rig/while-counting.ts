import { randomUUID } from 'node:crypto';
import { expect } from 'chai';
import { Redis } from 'ioredis';
import type { Guest } from './guest.ts';
import { Writer } from './writer.ts';

const GATEWAY_PORT = 6379;

/** Runs `action` while a Redis client increments a counter through the host's gateway. Each must count once. */
export async function whileCounting(
  host: Pick<Guest, 'forward'> & { readonly password?: string },
  action: (writer: Writer) => Promise<void>,
  intervalMs?: number,
): Promise<void> {
  await using resources = new AsyncDisposableStack();
  resources.use(await host.forward(GATEWAY_PORT));
  const redis = resources.adopt(
    new Redis({ host: '127.0.0.1', port: GATEWAY_PORT, ...(host.password && { password: host.password }) }),
    (client) => client.disconnect(),
  );
  const key = randomUUID();
  let count = 0;
  await using writer = new Writer(async () => {
    count += 1;
    expect(await redis.incr(key)).to.equal(count);
  }, intervalMs);
  await writer.untilMoreWrites();
  await action(writer);
  await writer.untilMoreWrites();
}
