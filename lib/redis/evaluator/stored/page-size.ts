/**
 * Chooses the page size for a collection that is being written. Readers accept pages of any size.
 *
 * A list, stream or sorted set without a TTL is assumed to be a *queue*, which changes with each job. Each
 * change writes whole pages to the log, so a short queue gets small pages. Other collections get large pages,
 * because they may be sessions or cache entries, which are read in full.
 */
import type { MarkedType } from '../../../protocol/collection-mark.ts';
import type { Bytes } from '../resp/reply.ts';
import type { Branch } from './page-tree.ts';

export interface ChangedQueue {
  readonly type: MarkedType;
  readonly addedBytes: number;
  readonly key: Bytes;
}

export interface PageSize {
  /**
   * The maximum size of a leaf page of a hash, set or sorted set. The sizes of other pages are derived from
   * it.
   */
  readonly bytes: number;
  /** The minimum fill factor. A changed page at or below it is merged with a neighbour. */
  readonly fillMin: number;
}

const FILL_MIN = 0.25;
/** The target number of pages for a queue. */
const QUEUE_PAGES = 128;

/** The default names of the sorted sets in which job libraries track jobs. */
const JOB_SET_NAMES = Object.values({
  bullMq: /^\{?bull\}?:.+:(?:completed|failed|delayed|prioritized|priority|waiting-children)$/,
  celery: /^unacked_index$/,
  laravel: /^[^:]*queues:.+:(?:delayed|reserved)$/,
  rq: /^rq:(?:wip|finished|failed|deferred|scheduled):/,
  sidekiq: /^(?:schedule|retry|dead)$/,
});

/** A job library's sorted set changes often, unlike a ranking, so it is paged early to keep writes small. */
export function isJobSet({ key }: ChangedQueue): boolean {
  return JOB_SET_NAMES.some((pattern) => pattern.test(key));
}

/** Returns the size of the members in a collection's stored pages. */
export function pagedBytesOf(root: Branch): number {
  return root.children?.reduce((sum, { ref }) => sum + (ref?.bytes ?? 0), 0) ?? 0;
}

/** Returns undefined unless the collection counts as a queue. */
export function asQueue(
  key: Bytes,
  { type, addedBytes }: Omit<ChangedQueue, 'key'>,
  deadlineMs: number | undefined,
): ChangedQueue | undefined {
  return type === 'hash' || type === 'set' || deadlineMs !== undefined
    ? undefined
    : { key, type, addedBytes };
}

export function pageSizeOf(
  root: Branch,
  queue: ChangedQueue | undefined,
  [bytesMin, bytesMax]: readonly [number, number],
): PageSize {
  if (queue === undefined) return { bytes: bytesMax, fillMin: FILL_MIN };
  const evenBytes = Math.ceil((pagedBytesOf(root) + queue.addedBytes) / QUEUE_PAGES);
  const bytes = Math.min(bytesMax, Math.max(bytesMin, evenBytes));
  if (queue.addedBytes > 0) return { bytes, fillMin: FILL_MIN };
  // A write that adds nothing must succeed on a full disk or quota. The maximum size avoids page splits,
  // which take space.
  return { bytes: bytesMax, fillMin: (FILL_MIN * bytes) / bytesMax };
}
