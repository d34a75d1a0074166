/** Runs `shiplog import --follow`, and describes a database through Redis' protocol, to compare it with its copy. */
import { parseRedisUrl } from '../../../lib/redis/import/redis-address.ts';
import { type RedisCommand, RedisConnection } from '../../../lib/redis/import/redis-connection.ts';
import { fieldsOf } from '../../../lib/redis/import/redis-sequences.ts';
import { eventually } from '../../support/cluster.ts';
import { LAUNCHER } from '../../support/program.ts';
import { TestProcess } from '../../support/test-process.ts';

export const INTO_DATABASE = ['--collections', '--add-prefix', 'redis/0/'];

export class Following extends TestProcess implements AsyncDisposable {
  constructor(redisUrl: string, nodes: readonly { readonly url: string }[], flags: readonly string[]) {
    const url = nodes.map((node) => node.url).join();
    super([LAUNCHER, 'import', redisUrl, '--follow', '--url', url, ...flags]);
  }

  /** Resolves when this many comparisons have ended. */
  async caughtUp(count = 1): Promise<void> {
    await eventually(() => {
      if (!this.isRunning) throw this.failure('has ended');
      return this.stderr.split('The copy has caught up').length > count;
    }, 120_000);
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.kill();
  }
}

export type Call = (...command: string[]) => Promise<unknown>;

/** Returns a function that sends any command, and returns a refusal as a reply. */
export async function callerOf(url: string): Promise<Call & Disposable> {
  const connection = await RedisConnection.open(parseRedisUrl(url), undefined);
  const call: Call = (...command) => connection.tryCall(command as unknown as RedisCommand);
  return Object.assign(call, { [Symbol.dispose]: () => connection.close() });
}

export async function describeDatabase(url: string): Promise<Record<string, unknown>> {
  using call = await callerOf(url);
  const keys: Record<string, unknown> = {};
  for (const key of (await call('KEYS', '*')) as string[]) {
    keys[key] = [await describeValue(call, key), await call('PEXPIRETIME', key)];
  }
  return keys;
}

async function describeValue(call: Call, key: string): Promise<unknown> {
  const type = await call('TYPE', key);
  switch (type) {
    case 'string':
      return call('GET', key);
    case 'list':
      return { list: await call('LRANGE', key, '0', '-1') };
    case 'set':
      return { set: ((await call('SMEMBERS', key)) as string[]).toSorted() };
    case 'hash':
      return { hash: fieldsOf((await call('HGETALL', key)) as string[]) };
    case 'zset': {
      const items = (await call('ZRANGE', key, '0', '-1', 'WITHSCORES')) as string[];
      // Redis 7.0 prints more digits of a score.
      return {
        zset: items.map((item, index) =>
          index % 2 === 0 ? item : Number(item.replace('inf', 'Infinity')) + 0,
        ),
      };
    }
    default:
      return describeStream(call, key);
  }
}

async function describeStream(call: Call, key: string): Promise<unknown> {
  const list = async (...command: string[]): Promise<unknown[][]> => (await call(...command)) as unknown[][];
  const groups: unknown[] = [];
  for (const group of (await list('XINFO', 'GROUPS', key)).map(fieldsOf)) {
    const name = group['name'] as string;
    const consumers = (await list('XINFO', 'CONSUMERS', key, name)).map(fieldsOf);
    const pending = await list('XPENDING', key, name, '-', '+', '1000000');
    groups.push({
      header: [name, group['last-delivered-id'], group['entries-read']],
      consumers: consumers.map((consumer) => [consumer['name'], consumer['pending']]),
      pending: pending.map(([id, consumer, , deliveryCount]) => [id, consumer, deliveryCount]),
    });
  }
  const lastId = fieldsOf(await list('XINFO', 'STREAM', key))['last-generated-id'];
  return { entries: await call('XRANGE', key, '-', '+'), lastId, groups };
}
