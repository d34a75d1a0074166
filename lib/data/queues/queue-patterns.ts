/** Decides by its name whether a Redis key is a job queue. */

/** The keys in which job libraries keep the jobs that wait for a worker. */
const LIBRARY_PATTERNS = Object.values({
  sidekiq: ['queue:*'],
  resque: ['resque:queue:*'],
  rq: ['rq:queue:*', '!rq:queue:*:intermediate'],
  bullMq: ['*bull*:wait', '*bull*:prioritized'],
  // Celery names a priority queue by appending two control characters and the priority. Its "pidbox" lists
  // hold replies to control commands, not jobs.
  celery: ['celery', 'celery\x06\x16*', '!*.pidbox*'],
  laravel: ['*queues:*', '!*:delayed', '!*:reserved', '!*:notify', '!*tag:*:entries'],
}).flat();

export class QueuePatterns {
  readonly declared: readonly string[];
  readonly #rules: readonly { readonly literals: readonly string[]; readonly isQueue: boolean }[];

  /**
   * @param declared the user's key patterns, which override the built-in patterns for job libraries. `*`
   *   matches any text, and a leading `!` excludes keys.
   */
  constructor(declared: readonly string[]) {
    this.declared = declared;
    this.#rules = [...LIBRARY_PATTERNS, ...declared].map((pattern) => ({
      literals: pattern.replace(/^!/, '').split('*'),
      isQueue: !pattern.startsWith('!'),
    }));
  }

  /**
   * Returns whether the key is a job queue according to the last matching pattern, or undefined if none
   * matches.
   */
  verdictOn(redisKey: string): boolean | undefined {
    return this.#rules.findLast(({ literals }) => matches(literals, redisKey))?.isQueue;
  }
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
