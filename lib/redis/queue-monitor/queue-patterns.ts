/** Decides by its name and type whether a Redis key is a job queue. */
import type { QueueType } from '../../protocol/queues-document.ts';
import type { NamedQueue } from './known-queues.ts';

interface Rule {
  readonly literals: readonly string[];
  readonly isQueue: boolean;
}

/** BullMQ's prefix can be any text, so these lists of it may match the patterns of Sidekiq and Laravel. */
const BULL_MQ_EXCLUSIONS = ['queue', '*queues', '*bull*'].flatMap((prefix) =>
  ['active', 'paused', '*:logs', 'metrics:*:data'].map((name) => `!${prefix}:*:${name}`),
);
const BULL_MQ_QUEUES: Partial<Record<QueueType, string>> = { list: ':wait', zset: ':prioritized' };

/**
 * The keys in which job libraries keep the jobs that wait for a worker. A library's exclusions don't apply to
 * the keys of another.
 */
const LIBRARY_RULES: Readonly<Record<QueueType, readonly (readonly Rule[])[]>> = {
  list: Object.values({
    // Sidekiq Pro moves a running job to a list whose name begins with "queue:sq|".
    sidekiq: ['queue:*', '!queue:sq|*', ...BULL_MQ_EXCLUSIONS],
    resque: ['resque:queue:*'],
    rq: ['rq:queue:*', '!rq:queue:*:intermediate'],
    bullMq: ['*bull*:wait'],
    // Celery names a priority queue by appending two control characters and the priority. Its "pidbox" lists
    // hold replies to control commands, not jobs.
    celery: ['celery', 'celery\x06\x16*', '!*.pidbox*'],
    laravel: ['*queues:*', '!*queues:*:notify', ...BULL_MQ_EXCLUSIONS],
  }).map((patterns) => patterns.map(ruleOf)),
  zset: [[ruleOf('*bull*:prioritized')]],
  stream: [],
};

export class QueuePatterns {
  readonly declared: readonly string[];
  readonly #rules: readonly Rule[];

  /**
   * @param declared the user's key patterns, which override the built-in patterns for job libraries. `*`
   *   matches any text, and a leading `!` excludes keys.
   */
  constructor(declared: readonly string[]) {
    this.declared = declared;
    // A comma separates patterns, as on the command line. It may also be part of a key, so the whole entry
    // counts too.
    this.#rules = declared.flatMap((entry) => [...new Set([...entry.split(','), entry])].map(ruleOf));
  }

  /**
   * Returns whether the key is a job queue according to the last matching pattern, or undefined if none
   * matches.
   * @param databasePrefix the part of the stored key before the Redis key, such as `redis/0/`.
   */
  verdictOn({ key, type }: NamedQueue, databasePrefix: string): boolean | undefined {
    const redisKey = key.slice(databasePrefix.length);
    const declared = this.#rules.findLast(
      ({ literals }) =>
        matches(literals, redisKey) || (matches(literals, key) && namesSite(literals[0]!, databasePrefix)),
    );
    if (declared !== undefined) return declared.isQueue;
    let verdict: boolean | undefined;
    for (const rules of LIBRARY_RULES[type]) {
      verdict = rules.findLast(({ literals }) => matches(literals, redisKey))?.isQueue ?? verdict;
      if (verdict === true) break;
    }
    return verdict;
  }
}

/**
 * If the key is named like BullMQ's waiting jobs, returns the key of the hash that BullMQ keeps for that
 * queue. Under an application's own prefix, only that hash tells the queue from a list such as `flight:7:wait`.
 */
export function bullMqMetaKeyOf({ key, type }: NamedQueue): string | undefined {
  const suffix = BULL_MQ_QUEUES[type];
  return suffix !== undefined && key.endsWith(suffix) ? `${key.slice(0, -suffix.length)}:meta` : undefined;
}

function ruleOf(pattern: string): Rule {
  return { literals: pattern.replace(/^!/, '').split('*'), isQueue: !pattern.startsWith('!') };
}

/**
 * Returns true if a pattern begins with the gateway's prefix, and so describes stored keys. Without this
 * check, a pattern such as `r*` would match every key under `redis/`.
 */
function namesSite(patternStart: string, databasePrefix: string): boolean {
  return patternStart.startsWith(databasePrefix.replace(/\d+\/$/, '') || databasePrefix);
}

/**
 * Matches a key against a glob pattern. The primary calls this for each write to a list or sorted set, so it
 * must be cheap and must not backtrack.
 * @param literals the texts around the pattern's stars.
 */
function matches(literals: readonly string[], key: string): boolean {
  const first = literals[0]!;
  const last = literals.at(-1)!;
  if (literals.length === 1) return key === first;
  if (!key.startsWith(first) || !key.endsWith(last)) return false;
  let offset = first.length;
  for (const literal of literals.slice(1, -1)) {
    const start = key.indexOf(literal, offset);
    if (start === -1) return false;
    offset = start + literal.length;
  }
  return offset <= key.length - last.length;
}
