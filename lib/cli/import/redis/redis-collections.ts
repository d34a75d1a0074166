/** Measures the hashes, sets and sorted sets of a Redis server, and converts them to the gateway's stored form. */
import { KIB } from '../../../base/limits.ts';
import type { CollectionType } from '../../../protocol/collection-mark.ts';
import { type Members, encodeCollection } from '../../../redis/collections/stored-value.ts';
import { type RedisCommand, type RedisConnection, RedisRefusal } from './redis-connection.ts';

export interface CountedCollection {
  readonly key: string;
  readonly type: CollectionType;
  readonly memberCount: number;
}

const SCAN_COMMANDS = { hash: 'HSCAN', set: 'SSCAN', zset: 'ZSCAN' } as const;
const PAGE_MEMBERS = 100;
/** The stored form gives each member at least two quotation marks, a comma and a line break. */
const MEMBER_BYTES_MIN = 4;
/** These generous bounds cover what Redis allocates beside the bytes of the members. */
const MEMORY_OVERHEAD = { factor: 2, memberBytes: 256, keyBytes: 64 * KIB };

/** Returns a number of members above which no collection fits into `bytesMax`. */
export function memberCountMax(bytesMax: number): number {
  return Math.floor(bytesMax / MEMBER_BYTES_MIN);
}

/**
 * Estimates the size of each collection. An estimate above `bytesMax` means that the collection does not fit.
 *
 * Redis tells only the memory that a collection takes, which can be many times its stored size. If that leaves
 * a doubt, or the server refuses to tell, the members are read in pages until they pass the limit.
 */
export async function estimateSizes(
  connection: RedisConnection,
  collections: readonly CountedCollection[],
  bytesMax: number,
): Promise<readonly number[]> {
  // `SAMPLES 0` looks at every member. A sample could miss the one that is huge.
  const usages = await connection.pipeline(
    collections.map(({ key }) => ['MEMORY', 'USAGE', key, 'SAMPLES', '0']),
  );
  const { factor, memberBytes, keyBytes } = MEMORY_OVERHEAD;
  const sizes: number[] = [];
  for (const [index, collection] of collections.entries()) {
    const usage = usages[index];
    const fittingUsageMax = factor * bytesMax + memberBytes * collection.memberCount + keyBytes;
    const isConclusive = typeof usage === 'number' && (usage <= bytesMax || usage > fittingUsageMax);
    sizes.push(isConclusive ? usage : await measureInPages(connection, collection, bytesMax));
  }
  return sizes;
}

/** Converts a reply that lists all members. It returns null for an empty reply, which means that the key is gone. */
export function storedCollection(type: CollectionType, reply: readonly Buffer[]): Buffer | null {
  if (reply.length === 0) return null;
  return Buffer.from(encodeCollection({ type, members: membersOf(type, reply) }), 'latin1');
}

/** Returns a lower bound of the stored size, and stops reading as soon as that passes `bytesMax`. */
async function measureInPages(
  connection: RedisConnection,
  { key, type }: CountedCollection,
  bytesMax: number,
): Promise<number> {
  // A scan may return a member twice.
  const seen = new Set<string>();
  let sizeBytes = 0;
  let cursor = '0';
  do {
    const scan: RedisCommand = [SCAN_COMMANDS[type], key, cursor, 'COUNT', String(PAGE_MEMBERS)];
    const reply = await connection.tryCall(scan);
    if (reply instanceof RedisRefusal) {
      // The read that follows reports a key that has changed its type.
      if (reply.message.startsWith('WRONGTYPE')) return 0;
      throw connection.errorOf(scan, reply);
    }
    const [next, page] = reply as [Buffer, Buffer[]];
    cursor = next.toString();
    for (const [member, content] of membersOf(type, page)) {
      if (seen.has(member)) continue;
      seen.add(member);
      sizeBytes += MEMBER_BYTES_MIN + member.length + (typeof content === 'string' ? content.length : 0);
    }
  } while (cursor !== '0' && sizeBytes <= bytesMax);
  return sizeBytes;
}

/** The reply for a hash or sorted set alternates between members and their values or scores. */
function membersOf(type: CollectionType, reply: readonly Buffer[]): Members {
  const items = reply.map((item) => item.toString('latin1'));
  if (type === 'set') return new Map(items.map((member) => [member, true]));
  const members: Members = new Map();
  for (let index = 0; index < items.length; index += 2) {
    const content = items[index + 1]!;
    members.set(items[index]!, type === 'hash' ? content : Number(content.replace('inf', 'Infinity')));
  }
  return members;
}
