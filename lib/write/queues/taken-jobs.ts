/**
 * Recognizes the writes with which Sidekiq and Celery store a job that they have taken. They remove a job in one call,
 * and store it in the next: as a due job, a retry, or a task under way. Neither repeats a write that is refused, so the
 * job would be lost.
 *
 * A stored member is a JSON string, so the patterns expect the quotes of a job's own JSON to be escaped.
 */
import { type MarkedType, markedTypeOf } from '../../protocol/collection-mark.ts';
import type { PagedChange } from '../pages/paged-change.ts';
import type { QueueFlow } from './queue-flow.ts';

/** Sidekiq calls a job's id `jid`. Celery repeats a task's id as `correlation_id`. */
const JOB_ID = /(?<=\\"(?:jid|correlation_id)\\": ?\\")[\w-]{1,64}/g;
/** Only workers write these marks. They need no memory, so they also work for a job that was taken long ago. */
const NOTE_MARKS: Readonly<Partial<Record<MarkedType, RegExp>>> = {
  // Sidekiq keeps failed jobs in sorted sets.
  zset: /\\"retry_count\\":/g,
  // Celery keeps unacknowledged tasks in a hash, and pushes a failed task again.
  hash: /\\"delivery_tag\\":/g,
  list: /\\"retries\\": ?[1-9]/g,
};
/** A request that moves more jobs comes from no worker, and its pages stay unread. */
const JOBS_PER_REQUEST_MAX = 1_024;
const REMEMBERED_JOBS_MAX = 65_536;

export class TakenJobs {
  /** The ids of the jobs that have left a list or a sorted set lately, oldest first. */
  readonly #ids = new Set<string>();

  /** Remembers the jobs that a request removes. */
  noteRemoved(change: PagedChange, { listGain, sortedLoss }: QueueFlow): void {
    if (Math.max(sortedLoss, Math.abs(listGain)) > JOBS_PER_REQUEST_MAX) return;
    // A collection that does not shrink counts too, because a round may remove one job from it and add another.
    for (const key of change.writtenKeys) {
      const type = typeOf(change.rowBefore(key)?.value);
      if (type !== 'list' && type !== 'zset') continue;
      const { before, after } = jobIdsAround(change, key);
      // The id is copied, because a match would keep its whole page in memory.
      for (const id of before.difference(after)) this.#ids.add(Buffer.from(id).toString());
    }
    if (this.#ids.size <= REMEMBERED_JOBS_MAX) return;
    for (const id of this.#ids.values().take(JOBS_PER_REQUEST_MAX)) this.#ids.delete(id);
  }

  /** Returns true if a request pushes only remembered jobs, and then forgets them. */
  redeem(change: PagedChange, { listKeys, listGain }: QueueFlow): boolean {
    if (this.#ids.size === 0 || listGain > JOBS_PER_REQUEST_MAX) return false;
    const ids = listKeys.flatMap((key) => {
      const { before, after } = jobIdsAround(change, key);
      return [...after.difference(before).intersection(this.#ids)];
    });
    if (ids.length < listGain) return false;
    for (const id of ids) this.#ids.delete(id);
    return true;
  }
}

/** Counts the jobs with a worker's mark that a request adds. */
export function countNotedJobs(change: PagedChange): number {
  let count = 0;
  for (const key of change.writtenKeys) {
    const type = typeOf(change.rowAfter(key)?.value);
    const mark = type && NOTE_MARKS[type];
    if (mark === undefined) continue;
    const { before, after } = matchesAround(change, key, mark);
    count += after.length - before.length;
  }
  return count;
}

function typeOf(value: unknown): MarkedType | undefined {
  return typeof value === 'string' ? markedTypeOf(value) : undefined;
}

function jobIdsAround(change: PagedChange, headKey: string): Record<'before' | 'after', ReadonlySet<string>> {
  const { before, after } = matchesAround(change, headKey, JOB_ID);
  return { before: new Set(before), after: new Set(after) };
}

/** Searches those parts of a collection that the request replaces, and their replacements. */
function matchesAround(
  change: PagedChange,
  headKey: string,
  pattern: RegExp,
): Record<'before' | 'after', readonly string[]> {
  const { added, removed } = change.treeOf(headKey);
  const matchesIn = (value: unknown): readonly string[] =>
    (typeof value === 'string' && value.match(pattern)) || [];
  return {
    before: [headKey, ...removed.keys].flatMap((key) => matchesIn(change.rowBefore(key)?.value)),
    after: [headKey, ...added.keys].flatMap((key) => matchesIn(change.rowAfter(key)?.value)),
  };
}
