/**
 * The Redis commands of ordinary applications. They depend only on the number of the iteration, which also
 * serves as the applications' clock, so every run sends the same bytes. No key expires during a run.
 */
import { createHash } from 'node:crypto';

export type Command = readonly (string | number)[];

export interface Step {
  readonly name: string;
  /** A worker has a connection of its own. All other steps share one, as in a web process. */
  readonly isWorker?: true;
  /** The application sends these commands as one pipeline. */
  readonly commands: (iteration: number) => readonly Command[];
}

export interface Workload {
  readonly name: string;
  /** These commands store the data that the application finds when it starts. */
  readonly setup: readonly Command[];
  readonly steps: readonly Step[];
}

/** Each workload runs this often on a healthy cluster. */
export const ITERATIONS = 9;
const TTL_S = 3_600;
const FRIEND_COUNT = 4;

const SESSIONS: Workload = {
  name: 'sessions',
  setup: [['SET', 'session:ann', text(2_000, 'ann'), 'EX', TTL_S]],
  steps: [
    { name: 'log in', commands: (n) => [['SET', `session:${n}`, text(200, n), 'EX', TTL_S]] },
    { name: 'lock', commands: (n) => [['SET', 'lock:ann', text(20, n), 'NX', 'EX', TTL_S]] },
    { name: 'load', commands: () => [['GET', 'session:ann']] },
    { name: 'save', commands: (n) => [['SETEX', 'session:ann', TTL_S, text(2_000, n)]] },
    { name: 'renew', commands: () => [['EXPIRE', 'session:ann', 2 * TTL_S]] },
    {
      name: 'unlock',
      commands: (n) => {
        const script = "if redis.call('GET', KEYS[1]) == ARGV[1] then return redis.call('DEL', KEYS[1]) end";
        return [['EVAL', script, 1, 'lock:ann', text(20, n)]];
      },
    },
    { name: 'log out', commands: (n) => [['DEL', `session:${n - 1}`]] },
  ],
};

const FLUSH_TAG = `
  for _, key in ipairs(redis.call('SMEMBERS', KEYS[1])) do redis.call('DEL', key) end
  return redis.call('DEL', KEYS[1])`;

const TAGGED_CACHE: Workload = {
  name: 'tagged cache',
  setup: [['SADD', 'tag:pages', ...range(200).map((page) => `page:${text(32, page)}`)]],
  steps: [
    {
      name: 'store',
      commands: (n) =>
        transaction(
          ['SET', `page:${n}`, text(20_000, n), 'EX', TTL_S],
          ['SADD', `tag:product:${n}`, `page:${n}`],
          ['SADD', 'tag:pages', `page:${n}`],
        ),
    },
    { name: 'read', commands: (n) => [['MGET', `page:${n}`, `page:${n - 1}`]] },
    { name: 'flush a tag', commands: (n) => [['EVAL', FLUSH_TAG, 1, `tag:product:${n}`]] },
  ],
};

/** The sliding window is full from the start, so each hit replaces the oldest one. */
const WINDOW = 10;

const RATE_LIMITER: Workload = {
  name: 'rate limiter',
  setup: [
    ['SET', 'page', text(500, 'page')],
    ['ZADD', 'rate:ann', ...range(WINDOW).flatMap((time) => [time, text(36, `old ${time}`)])],
  ],
  steps: [
    {
      name: 'fixed window',
      commands: () => transaction(['INCR', 'hits:ann'], ['EXPIRE', 'hits:ann', TTL_S]),
    },
    {
      name: 'sliding window',
      commands: (n) =>
        transaction(
          ['ZREMRANGEBYSCORE', 'rate:ann', 0, n],
          ['ZADD', 'rate:ann', n + WINDOW, text(36, n)],
          ['ZRANGE', 'rate:ann', 0, -1, 'WITHSCORES'],
          ['EXPIRE', 'rate:ann', TTL_S],
        ),
    },
    { name: 'read a page', commands: () => [['GET', 'page']] },
  ],
};

const CAPPED_LISTS: Workload = {
  name: 'capped lists',
  setup: [
    ['RPUSH', 'seen:ann', ...range(3).map((page) => text(20, `old ${page}`))],
    ['RPUSH', 'events', ...range(50).map((event) => text(100, `old ${event}`))],
  ],
  steps: [
    {
      name: 'add and trim',
      commands: (n) => transaction(['LPUSH', 'seen:ann', text(20, n)], ['LTRIM', 'seen:ann', 0, 2]),
    },
    { name: 'read', commands: () => [['LRANGE', 'events', 0, 9]] },
    { name: 'add', commands: (n) => [['LPUSH', 'events', text(100, n)]] },
    { name: 'trim', commands: () => [['LTRIM', 'events', 0, 49]] },
    { name: 'send a job', commands: (n) => [['LPUSH', 'queue:default', text(1_000, n)]] },
  ],
};

const SMALL_RANKINGS: Workload = {
  name: 'small rankings',
  setup: [
    ['ZADD', 'scores', ...range(100).flatMap((player) => [player, `player:${player}`])],
    ...range(ITERATIONS * FRIEND_COUNT).map((user) => ['ZADD', `timeline:${user}`, ...timelineOf(user)]),
  ],
  steps: [
    { name: 'score', commands: (n) => [['ZINCRBY', 'scores', 95, `player:${n}`]] },
    { name: 'read the top ten', commands: () => [['ZREVRANGE', 'scores', 0, 9, 'WITHSCORES']] },
    {
      name: 'read many timelines',
      commands: (n) => {
        // Each call reads other users, as on a large site, so the gateway has not cached their timelines.
        const keys = range(FRIEND_COUNT).map((friend) => `timeline:${n * FRIEND_COUNT + friend}`);
        return transaction(...keys.map((key) => ['ZREVRANGE', key, 0, 9]));
      },
    },
    { name: 'post', commands: (n) => [['ZADD', `timeline:${n}`, 1_000 + n, text(40, `new ${n}`)]] },
  ],
};

/** The commands resemble Sidekiq's. The backlog outlasts the run, so BRPOP always finds a job. */
const QUEUE: Workload = {
  name: 'queue',
  setup: [
    ['LPUSH', 'queue:default', ...range(100).map((job) => text(300, `old ${job}`))],
    ['ZADD', 'schedule', ...range(100).flatMap((job) => [job, text(300, `due ${job}`)])],
  ],
  steps: [
    {
      name: 'send a job',
      commands: (n) => transaction(['SADD', 'queues', 'default'], ['LPUSH', 'queue:default', text(300, n)]),
    },
    { name: 'save a session', commands: (n) => [['HSET', 'session:ann', 'job', text(20, n)]] },
    { name: 'read the length', commands: () => [['LLEN', 'queue:default']] },
    { name: 'take a job', isWorker: true, commands: () => [['BRPOP', 'queue:default', 0]] },
    { name: 'count the job', isWorker: true, commands: () => [['INCR', 'stat:processed']] },
    {
      name: 'take a due job',
      isWorker: true,
      commands: (n) => [['ZREM', 'schedule', text(300, `due ${n}`)]],
    },
    {
      name: 'enqueue the due job',
      isWorker: true,
      commands: (n) => [['LPUSH', 'queue:default', text(300, `due ${n}`)]],
    },
  ],
};

export const WORKLOADS = [SESSIONS, TAGGED_CACHE, RATE_LIMITER, CAPPED_LISTS, SMALL_RANKINGS, QUEUE] as const;

/** Returns about 5 kB of posts. They differ between users, because a gateway caches equal pages only once. */
function timelineOf(user: number): Command {
  return range(120).flatMap((post) => [post, text(40, `${user} ${post}`)]);
}

function transaction(...commands: readonly Command[]): readonly Command[] {
  return [['MULTI'], ...commands, ['EXEC']];
}

/** Returns text that looks random, and is the same for the same seed. */
function text(length: number, seed: string | number): string {
  return createHash('shake128', { outputLength: length / 2 })
    .update(String(seed))
    .digest('hex');
}

function range(length: number): number[] {
  return Array.from({ length }, (_, index) => index);
}
