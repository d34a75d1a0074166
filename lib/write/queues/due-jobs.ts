/**
 * Follows Sidekiq's jobs from a sorted set to a list. Its scheduler removes a due job in one call, and pushes it in
 * the next. It does not repeat a push that is refused, so the job would be lost.
 */
import type { PagedChange } from '../pages/paged-change.ts';
import type { QueueFlow } from './queue-flow.ts';

/** A stored member is a JSON string, so the quotes of a job's own JSON are escaped. */
const JOB_ID = /\\"jid\\":\\"([\w-]{1,64})/g;
/** Each scheduler has one job under way. A request that moves more is none of theirs, and its pages stay unread. */
const JOBS_PER_REQUEST_MAX = 64;
const REMEMBERED_JOBS_MAX = 1_024;

export class DueJobs {
  /** The ids of the jobs that have left a sorted set lately, oldest first. */
  readonly #ids = new Set<string>();

  /** Remembers the jobs that a request removes from sorted sets. */
  noteRemoved(change: PagedChange, { shrunkKeys, sortedLoss }: QueueFlow): void {
    if (sortedLoss > JOBS_PER_REQUEST_MAX) return;
    for (const key of shrunkKeys) {
      const { before, after } = jobIdsAround(change, key);
      for (const id of before.difference(after)) this.#ids.add(id);
    }
    for (const id of this.#ids) {
      if (this.#ids.size <= REMEMBERED_JOBS_MAX) break;
      this.#ids.delete(id);
    }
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

/** Returns the ids in those parts of a collection that the request replaces, and in their replacements. */
function jobIdsAround(change: PagedChange, headKey: string): Record<'before' | 'after', ReadonlySet<string>> {
  const { added, removed } = change.treeOf(headKey);
  return {
    before: jobIdsIn([headKey, ...removed.keys].map((key) => change.rowBefore(key)?.value)),
    after: jobIdsIn([headKey, ...added.keys].map((key) => change.rowAfter(key)?.value)),
  };
}

function jobIdsIn(values: readonly unknown[]): ReadonlySet<string> {
  const texts = values.filter((value) => typeof value === 'string');
  return new Set(texts.flatMap((text) => Array.from(text.matchAll(JOB_ID), ([, id]) => id!)));
}
