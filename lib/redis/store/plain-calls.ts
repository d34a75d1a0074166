/**
 * Maps the most common forms of commands to single calls of the client. Those need no read, never conflict, and
 * share their requests with other connections. Every other form runs as a transaction.
 */
import { PositionLost, isShiplogError } from '../../client/index.ts';
import { LIMITS } from '../../base/limits.ts';
import type { Words } from '../resp/command-parser.ts';
import { type Bytes, OK, type Reply } from '../resp/reply.ts';
import { nameOf, argumentsOf } from '../commands/command.ts';
import { type Database, despite } from './database.ts';

/** Undefined, at once or later, means that the command has to run as a transaction. */
type PlainReply = Promise<Reply | undefined> | undefined;

const LIFETIME = /^[1-9]\d{0,8}$/;
const AMOUNT = /^-?[1-9]\d{0,17}$/;
const UNITS: Readonly<Record<string, string>> = { EX: 's', PX: 'ms' };

export function callPlainly(database: Database, words: Words): PlainReply {
  const args = argumentsOf(words);
  const [key, second, third] = args;
  switch (nameOf(words)) {
    case 'get':
      return get(database, key);
    case 'set':
      if (args.length === 4) return setFor(database, key, second, ttlIn(args[3]!, third));
      return setFor(database, key, second, words.length === 3 ? 'never' : undefined);
    case 'setex':
      return setFor(database, key, third, ttlIn(second, 'EX'));
    case 'psetex':
      return setFor(database, key, third, ttlIn(second, 'PX'));
    case 'expire':
      return words.length === 3 ? touch(database, key, ttlIn(second, 'EX')) : undefined;
    case 'pexpire':
      return words.length === 3 ? touch(database, key, ttlIn(second, 'PX')) : undefined;
    case 'incr':
      return add(database, key, '1');
    case 'decr':
      return add(database, key, '-1');
    case 'incrby':
      return add(database, key, second);
    case 'decrby':
      return add(database, key, `-${second}`);
    case 'del':
    case 'unlink':
      return deleteAll(database, args);
    default:
      return undefined;
  }
}

function ttlIn(amount: Bytes, unit: Bytes): string | undefined {
  const suffix = UNITS[unit.toUpperCase()];
  return suffix !== undefined && LIFETIME.test(amount) ? amount + suffix : undefined;
}

async function get({ client, layout }: Database, key: Bytes): Promise<Reply> {
  const stored = await despite(PositionLost, () => client.getBytes(layout.storedKey(key)));
  return stored === undefined ? null : layout.valueIn(key, stored);
}

function setFor({ client, layout }: Database, key: Bytes, value: Bytes, ttl: string | undefined): PlainReply {
  if (ttl === undefined) return undefined;
  const options = ttl === 'never' ? undefined : { ttl };
  return client.set(layout.storedKey(key), layout.storedValue(key, value), options).then(() => OK);
}

function touch({ client, layout }: Database, key: Bytes, ttl: string | undefined): PlainReply {
  return ttl === undefined ? undefined : client.touch(layout.storedKey(key), ttl).then(Number);
}

function add({ client, layout }: Database, key: Bytes, amount: Bytes): PlainReply {
  if (!AMOUNT.test(amount) || !layout.isOrdinary(key)) return undefined;
  return client.incr(layout.storedKey(key), { by: BigInt(amount) }).catch((error: unknown) => {
    // A transaction words the error. It can also reach the lowest 64-bit integer, which a node's counters lack.
    if (isShiplogError(error, 'not-a-number') || isShiplogError(error, 'out-of-range')) return undefined;
    throw error;
  });
}

async function deleteAll({ client, layout }: Database, keys: Words): Promise<Reply | undefined> {
  if (keys.length === 1) return Number(await client.del(layout.storedKey(keys[0]!)));
  if (keys.length > LIMITS.batchOperationsMax) return undefined;
  const { results } = await client.batch(keys.map((key) => ({ del: layout.storedKey(key) })));
  return results.filter(({ outcome }) => outcome === 'written').length;
}
