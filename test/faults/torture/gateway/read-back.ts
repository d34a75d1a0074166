/** Reads all keys that the campaign has written through a gateway, and hands them to the judge. */
import { Redis } from 'ioredis';

import type { Finding } from '../checks/history-check.ts';
import { type DataType, HASH, NO_MEMBER, PRESENT, SET, STRING, effectOf } from './data-types.ts';
import { type Write, checkKey } from './key-check.ts';

const STRINGS_PER_READ = 500;
/** A collection may have many pages, and all reads of a pipeline share the gateway's short timeout. */
const COLLECTIONS_PER_READ = 50;

export type Members = ReadonlyMap<string, string>;

export async function checkKeys(port: number, writes: readonly Write[]): Promise<Finding[]> {
  const findings: Finding[] = [];
  const redis = new Redis(port, '127.0.0.1');
  try {
    for (const [type, writesOfType] of Map.groupBy(writes, ({ command }) => effectOf(command).type)) {
      const writesByKey = Map.groupBy(writesOfType, ({ command }) => command[1]);
      const allKeys = [...writesByKey.keys()];
      const keysPerRead = type === STRING ? STRINGS_PER_READ : COLLECTIONS_PER_READ;
      for (let start = 0; start < allKeys.length; start += keysPerRead) {
        const keys = allKeys.slice(start, start + keysPerRead);
        const contents = await read(redis, type, keys);
        findings.push(
          ...keys.flatMap((key, index) => checkKey(key, contents[index]!, writesByKey.get(key)!)),
        );
      }
    }
  } finally {
    redis.disconnect();
  }
  return findings;
}

async function read(redis: Redis, type: DataType, keys: string[]): Promise<Members[]> {
  if (type !== STRING) return Promise.all(keys.map((key) => readCollection(redis, type, key)));
  const values = await redis.mget(keys);
  return values.map((value) => new Map(value === null ? [] : [[NO_MEMBER, value]]));
}

export async function readCollection(redis: Redis, type: DataType, key: string): Promise<Members> {
  if (type === HASH) return new Map(Object.entries(await redis.hgetall(key)));
  if (type === SET) return new Map((await redis.smembers(key)).map((member) => [member, PRESENT]));
  const argv = await redis.zrange(key, '0', '-1', 'WITHSCORES');
  return new Map(argv.flatMap((word, index) => (index % 2 === 0 ? [[word, argv[index + 1]!] as const] : [])));
}
