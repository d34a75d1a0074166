import { type EncodedPuts, concernsPages } from '../protocol/operation-codec.ts';
import type { Commit } from './commit-request.ts';
import { keysOfPuts } from './locks/held-write.ts';
import type { Decision, QueueEntry, WriteGroup } from './write-group.ts';

/**
 * Unconditional puts that are waiting in the write queue. They have no conditions to check, so they stay in
 * the encoded form in which they are logged. Decoding them would create thousands of objects that stay alive
 * during the disk sync. Garbage-collecting those would cost more than the write itself.
 */
export class QueuedPuts implements QueueEntry {
  readonly commit: Commit;
  readonly onlyDeletes = false;
  readonly #puts: EncodedPuts;

  constructor(commit: Commit, puts: EncodedPuts) {
    this.commit = commit;
    this.#puts = puts;
  }

  get bytes(): number {
    return this.#puts.payload.length;
  }

  get operationCount(): number {
    return this.#puts.operationCount;
  }

  get concernsPages(): boolean {
    return concernsPages(this.#puts.payload);
  }

  keys(): readonly string[] {
    return keysOfPuts(this.#puts);
  }

  decide({ endLsn: afterLsn }: WriteGroup): Decision {
    const { payload, operationCount } = this.#puts;
    const endLsn = afterLsn + operationCount;
    const lsns = [];
    for (let lsn = afterLsn + 1; lsn <= endLsn; lsn += 1) lsns.push(lsn);
    return { outcome: { outcome: 'written', lsns, endLsn }, payload, operationCount };
  }
}
