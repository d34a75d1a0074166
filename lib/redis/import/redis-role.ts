/** Asks a Redis server what it is. A replica that has lost its primary still serves reads, from old data. */
import type { RedisConnection } from './redis-connection.ts';

/** A replica that does not tell the state of its link counts as `replica`. */
export type RedisRole = 'primary' | 'replica' | 'cut-off-replica';

export async function readRole(connection: RedisConnection): Promise<RedisRole> {
  const info = await connection.tryCall(['INFO', 'replication']);
  if (typeof info !== 'string') {
    return (await helloField(connection, 'role')) === 'replica' ? 'replica' : 'primary';
  }
  const link = /^master_link_status:(\w+)/m.exec(info)?.[1];
  if (link === undefined) return 'primary';
  return link === 'up' ? 'replica' : 'cut-off-replica';
}

export async function isInClusterMode(connection: RedisConnection): Promise<boolean> {
  return (await helloField(connection, 'mode')) === 'cluster';
}

/** Asks with HELLO, which no ACL can deny. Its reply alternates between names and values. */
async function helloField(connection: RedisConnection, name: string): Promise<string | undefined> {
  const reply = await connection.tryCall(['HELLO', '2']);
  if (!Array.isArray(reply)) return undefined;
  const fields = reply.map(String);
  return fields[fields.indexOf(name) + 1];
}
