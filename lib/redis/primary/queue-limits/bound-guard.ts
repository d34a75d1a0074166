/**
 * Rejects new lists and streams under a prefix where any key may be evicted (the flag `,all` of the option
 * `evict`), because a job queue there could lose its jobs. See README.md in this folder.
 */
import { ShiplogError } from '../../../base/errors.ts';
import type { EvictionBound } from '../../../protocol/eviction-bound.ts';
import { isSequence } from '../../../protocol/queue-warning.ts';
import type { PagedChange } from '../../../write/pages/paged-change.ts';
import { flowOf, isDequeue } from './queue-flow.ts';

export class BoundGuard {
  #prefixes: readonly string[] = [];

  get hasBounds(): boolean {
    return this.#prefixes.length > 0;
  }

  /**
   * Remembers the key prefixes under which any key may be evicted, even one without a TTL. The operator marks
   * them with `,all`, as in `--evict redis/1/=512MiB,all`. A job queue there could lose its jobs, so `review`
   * rejects new queues under these prefixes.
   */
  apply(bounds: readonly EvictionBound[]): void {
    this.#prefixes = bounds.filter(({ evictsAll }) => evictsAll).map(({ prefix }) => prefix);
  }

  /**
   * Rejects a request that creates a list or stream under a prefix where any key may be evicted.
   * @throws ShiplogError `evictable-queue`.
   */
  review(change: PagedChange): void {
    for (const key of change.writtenKeys) {
      if (!isSequence(change.rowAfter(key)?.value)) continue;
      const prefix = this.#prefixes.find((each) => key.startsWith(each));
      if (prefix === undefined || isSequence(change.rowBefore(key)?.value)) continue;
      // New lists are normally refused under this prefix, because eviction could delete their jobs. But a
      // queue may be older than the eviction setting, and workers must be able to drain it. So allow a
      // request that also dequeues a job, such as `LMOVE jobs processing LEFT RIGHT`.
      if (isDequeue(flowOf(change))) return;
      throw new ShiplogError(
        'evictable-queue',
        `${JSON.stringify(key)} can't become a list or stream, because the bound of ${prefix} has ",all", and ` +
          'would evict jobs; give queues another Redis database, or remove ",all" from the option evict',
        { extra: { key } },
      );
    }
  }
}
