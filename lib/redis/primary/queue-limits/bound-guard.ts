/**
 * Rejects new lists and streams under a prefix where any key may be evicted (the flag `,all` of the option
 * `evict`), because a job queue there could lose its jobs. See README.md in this folder.
 */
import { ShiplogError } from '../../../base/errors.ts';
import type { EvictionBound } from '../../../protocol/eviction-bound.ts';
import { isSequence } from '../../../protocol/queue-warning.ts';
import type { CommitCheck } from '../../../write/commit-checks.ts';
import type { PendingWrite } from '../../../write/pending-write.ts';
import { flowOf, isDequeue, mayConcernQueues } from './queue-flow.ts';

export class BoundGuard implements CommitCheck {
  #prefixes: readonly string[] = [];

  apply(bounds: readonly EvictionBound[]): void {
    this.#prefixes = bounds.filter(({ evictsAll }) => evictsAll).map(({ prefix }) => prefix);
  }

  /** @throws ShiplogError `evictable-queue`. */
  admit(write: PendingWrite): void {
    if (this.#prefixes.length === 0 || !write.entry.commit.isBatch) return;
    if (!mayConcernQueues(write.decision.payload)) return;
    const { change } = write;
    for (const key of change.writtenKeys) {
      if (!isSequence(change.rowAfter(key)?.value)) continue;
      const prefix = this.#prefixes.find((each) => key.startsWith(each));
      if (prefix === undefined || isSequence(change.rowBefore(key)?.value)) continue;
      // A queue may be older than the bound, and its workers may move jobs to a new list to drain it.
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
