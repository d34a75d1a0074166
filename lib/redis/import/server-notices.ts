/** Tells the user what a Redis server has besides the keys that an import copies. */
import { counted } from '../../base/counted.ts';
import { EventFlags } from '../protocol/event-flags.ts';
import { type RedisAddress, type RedisServer, nameOf } from './redis-address.ts';
import type { RedisConnection } from './redis-connection.ts';
import type { RedisScanOptions } from './redis-scan.ts';

type NoticeOptions = Pick<RedisScanOptions, 'notices'> & { readonly address: RedisAddress };

export async function noteSettings(
  connection: RedisConnection,
  server: RedisServer,
  { notices }: NoticeOptions,
): Promise<void> {
  const [memory, events] = await connection.pipeline([
    ['INFO', 'memory'],
    ['CONFIG', 'GET', 'notify-keyspace-events'],
  ]);
  const policy = evictionPolicyIn(textOf(memory));
  if (policy !== undefined) {
    notices.add(
      'the source evicts keys, so give the nodes a bound with --evict, or cached values will fill the disk',
      `${nameOf(server)} has maxmemory-policy ${policy}`,
    );
  }
  const flags = EventFlags.stored(Array.isArray(events) ? Buffer.from(textOf(events[1])) : undefined);
  if (flags.has('K') || flags.has('E')) {
    notices.add(
      `settings are not copied, so to get keyspace notifications, send a gateway CONFIG SET notify-keyspace-events ${String(flags)}`,
      `${nameOf(server)} has them on`,
    );
  }
}

/**
 * Tells a user who has named no database that there are keys beyond database 0.
 * @param infos has each server's reply to INFO keyspace.
 */
export function noteOtherDatabases(infos: readonly unknown[], { address, notices }: NoticeOptions): void {
  if (address.database !== undefined) return;
  if (!infos.every((info) => typeof info === 'string')) {
    return notices.add('only database 0 was read, and others may have keys', 'the server refuses INFO');
  }
  const keyCounts = new Map<string, number>();
  for (const [, database, count] of infos.join('\n').matchAll(/^db([1-9]\d*):keys=(\d+)/gm)) {
    keyCounts.set(database!, (keyCounts.get(database!) ?? 0) + Number(count));
  }
  for (const [database, count] of keyCounts) {
    notices.add(
      'other databases were not read; to import one, end the URL with its number',
      `/${database} (${counted(count, 'key')})`,
    );
  }
}

function evictionPolicyIn(info: string): string | undefined {
  const policy = /^maxmemory_policy:(\S+)/m.exec(info)?.[1];
  return /^maxmemory:[1-9]/m.test(info) && policy !== 'noeviction' ? policy : undefined;
}

/** A refusal counts as an empty text. */
function textOf(reply: unknown): string {
  return typeof reply === 'string' ? reply : '';
}
