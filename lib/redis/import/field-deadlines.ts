/** Finds the hashes whose single fields have deadlines, which Shiplog can't store. */
import type { Bytes } from '../evaluator/resp/reply.ts';
import type { RedisConnection } from './redis-connection.ts';
import { pagesOf } from './name-pages.ts';
import { RedisRefusal } from './reply-parser.ts';

/**
 * @param hashes has the fields of each key.
 * @throws RedisError
 */
export async function withFieldDeadlines(
  connection: RedisConnection,
  hashes: ReadonlyMap<Bytes, Iterable<Bytes>>,
): Promise<ReadonlySet<Bytes>> {
  const found = new Set<Bytes>();
  if (hashes.size === 0) return found;
  // Redis and Valkey count such hashes, each under a name of its own. Most servers have none.
  const info = await connection.tryCall(['INFO', 'keyspace']);
  if (typeof info === 'string' && !/(subexpiry|volatile_items)=[1-9]/.test(info)) return found;
  const commands = [...hashes].flatMap(([key, fields]) =>
    Array.from(
      pagesOf(fields),
      (page) => ['HPEXPIRETIME', key, 'FIELDS', String(page.length), ...page] as const,
    ),
  );
  for (const [index, reply] of (await connection.pipeline(commands)).entries()) {
    const command = commands[index]!;
    if (reply instanceof RedisRefusal) {
      // A server without the command has no such deadlines.
      if (!/^WRONGTYPE|unknown command/.test(reply.message)) throw connection.errorOf(command, reply);
    } else if ((reply as readonly number[]).some((deadlineMs) => deadlineMs >= 0)) found.add(command[1]);
  }
  return found;
}
