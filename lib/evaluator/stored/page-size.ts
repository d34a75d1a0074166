/**
 * Chooses the size of a collection's pages. Readers take pages of any size.
 *
 * A list, stream or sorted set without a deadline counts as a *queue*, which changes with each job. Each change logs
 * whole pages, so a short queue gets small ones. Any other collection may be a session or a cache entry, which is read whole.
 */
import type { MarkedType } from '../../protocol/collection-mark.ts';
import type { Bytes } from '../resp/reply.ts';
import type { Branch } from './page-tree.ts';

export interface ChangedQueue {
  readonly type: MarkedType;
  readonly addedBytes: number;
  readonly key: Bytes;
}

export interface PageSize {
  /** The size that a leaf of a hash, set or sorted set may reach. The sizes of all other pages follow from it. */
  readonly bytes: number;
  /** A changed page that is no fuller than this joins a neighbour. */
  readonly fillMin: number;
}

const FILL_MIN = 0.25;
/** A queue's pages grow with it from about this many on, so a long queue has as few as any other collection. */
const QUEUE_PAGES = 128;

/** The default names of the sorted sets that job libraries change with each job. */
const JOB_SET_NAMES = Object.values({
  bullMq: /^\{?bull\}?:.+:(?:completed|failed|delayed|prioritized|priority|waiting-children)$/,
  celery: /^unacked_index$/,
  laravel: /^[^:]*queues:.+:(?:delayed|reserved)$/,
  rq: /^rq:(?:wip|finished|failed|deferred|scheduled):/,
  sidekiq: /^(?:schedule|retry|dead)$/,
});

/** Only these sorted sets have pages while they are small. Others, such as rankings, are mostly read. */
export function isJobSet({ key }: ChangedQueue): boolean {
  return JOB_SET_NAMES.some((pattern) => pattern.test(key));
}

/** Returns the size of the members in a collection's stored pages. */
export function pagedBytesOf(root: Branch): number {
  return root.children?.reduce((sum, { ref }) => sum + (ref?.bytes ?? 0), 0) ?? 0;
}

/** Returns undefined for a collection that is no queue. */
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
  // A split adds data, and a full disk or quota admits a removal only if it adds none.
  return { bytes: bytesMax, fillMin: (FILL_MIN * bytes) / bytesMax };
}
