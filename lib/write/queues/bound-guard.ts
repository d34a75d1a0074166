/** Keeps new lists and streams away from the bounds with `,all`. README.md in this folder has the rule. */
import { ShiplogError } from '../../base/errors.ts';
import type { EvictionBound } from '../../protocol/eviction-bound.ts';
import { isSequence } from '../../protocol/queue-warning.ts';
import type { PagedChange } from '../pages/paged-change.ts';
import { flowOf, isTake } from './queue-flow.ts';

export class BoundGuard {
  #prefixes: readonly string[] = [];

  get hasBounds(): boolean {
    return this.#prefixes.length > 0;
  }

  /** Replaces the bounds. Only those with `,all` count. */
  apply(bounds: readonly EvictionBound[]): void {
    this.#prefixes = bounds.filter(({ evictsAll }) => evictsAll).map(({ prefix }) => prefix);
  }

  /** @throws ShiplogError `evictable-queue`. */
  review(change: PagedChange): void {
    for (const key of change.writtenKeys) {
      if (!isSequence(change.rowAfter(key)?.value)) continue;
      const prefix = this.#prefixes.find((each) => key.startsWith(each));
      if (prefix === undefined || isSequence(change.rowBefore(key)?.value)) continue;
      // Workers have to drain a queue that is older than the bound, and they may move its jobs to a new list.
      if (isTake(flowOf(change))) return;
      throw new ShiplogError(
        'evictable-queue',
        `${JSON.stringify(key)} can't become a list or stream, because the bound of ${prefix} has ",all", and ` +
          'would evict jobs; give queues another Redis database, or remove ",all" from the option evict',
        { extra: { key } },
      );
    }
  }
}
