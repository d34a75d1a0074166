/** Tells the user what a Redis server has besides the keys that an import copies. */
import { counted } from '../../base/counted.ts';
import { EventFlags } from '../protocol/event-flags.ts';
import { type RedisAddress, type RedisServer, nameOf } from './redis-address.ts';
import type { RedisConnection } from './redis-connection.ts';
import type { RedisScanOptions } from './redis-scan.ts';

type NoticeOptions = Pick<RedisScanOptions, 'notices' | 'collections'> & { readonly address: RedisAddress };

export const FIELD_DEADLINES = 'deadlines of single hash fields are not copied';

export async function noteSettings(
  connection: RedisConnection,
  server: RedisServer,
  { address, notices, collections }: NoticeOptions,
): Promise<void> {
  const [memory, events, keyspace] = await connection.pipeline([
    ['INFO', 'memory'],
    ['CONFIG', 'GET', 'notify-keyspace-events'],
    ['INFO', 'keyspace'],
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
  const hashCount = collections === undefined ? 0 : countFieldDeadlines(textOf(keyspace), address);
  if (hashCount > 0) {
    notices.hasLoss = true;
    notices.add(FIELD_DEADLINES, `${nameOf(server)} has them in ${counted(hashCount, 'key')}`);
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

/** Redis and Valkey count the hashes whose fields have deadlines, each under a name of its own. */
export function countFieldDeadlines(info: string, { database = 0 }: RedisAddress): number {
  return Number(new RegExp(`^db${database}:.*(?:subexpiry|volatile_items)=(\\d+)`, 'm').exec(info)?.[1] ?? 0);
}

function evictionPolicyIn(info: string): string | undefined {
  const policy = /^maxmemory_policy:(\S+)/m.exec(info)?.[1];
  return /^maxmemory:[1-9]/m.test(info) && policy !== 'noeviction' ? policy : undefined;
}

/** A refusal counts as an empty text. */
function textOf(reply: unknown): string {
  return typeof reply === 'string' ? reply : '';
}
