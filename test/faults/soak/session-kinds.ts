/** The ways in which an application stores a session: as a string, a hash or a set. */
import type { ChainableCommander, Redis } from 'ioredis';

export const SESSION_TTL_MS = 40_000;

export interface SessionKind {
  read(redis: Redis, key: string): Promise<string | null>;
  /** Replaces the session's data, and gives it a new deadline. */
  write(redis: Redis, key: string, data: string): Promise<unknown>;
}

const STRING: SessionKind = {
  read: (redis, key) => redis.get(key),
  write: (redis, key, data) => redis.set(key, data, 'PX', SESSION_TTL_MS),
};

const HASH: SessionKind = {
  read: (redis, key) => redis.hget(key, 'data'),
  write: (redis, key, data) =>
    execute(redis.multi().hset(key, { data }).hincrby(key, 'visits', 1).pexpire(key, SESSION_TTL_MS)),
};

const SET: SessionKind = {
  read: async (redis, key) => (await redis.smembers(key)).join() || null,
  write: (redis, key, data) => execute(redis.multi().del(key).sadd(key, data).pexpire(key, SESSION_TTL_MS)),
};

/** Most sessions are strings. */
export const SESSION_KINDS: readonly SessionKind[] = [STRING, STRING, STRING, HASH, SET];

/** ioredis returns the errors of a transaction's commands instead of throwing them. */
async function execute(transaction: ChainableCommander): Promise<unknown> {
  const replies = await transaction.exec();
  if (replies === null) throw new Error('EXEC aborted');
  for (const [error] of replies) {
    if (error !== null) throw error;
  }
  return replies;
}
