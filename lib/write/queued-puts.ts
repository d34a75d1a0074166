import { type EncodedPuts, concernsPages } from '../protocol/operation-codec.ts';
import type { Commit } from './commit-request.ts';
import { keysOfPuts } from './locks/held-write.ts';
import type { Decision, QueueEntry, GroupView } from './queue-entry.ts';

/**
 * Unconditional puts, which stay encoded. As objects they would outlive a sync, and collecting them would
 * cost more than the write.
 */
export class QueuedPuts implements QueueEntry {
  readonly commit: Commit;
  readonly onlyDeletes = false;
  readonly needsChecks: boolean;
  readonly #puts: EncodedPuts;

  constructor(commit: Commit, puts: EncodedPuts, needsChecks = true) {
    this.needsChecks = needsChecks;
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

  decide({ endLsn: afterLsn }: GroupView): Decision {
    const { payload, operationCount } = this.#puts;
    const endLsn = afterLsn + operationCount;
    const lsns = [];
    for (let lsn = afterLsn + 1; lsn <= endLsn; lsn += 1) lsns.push(lsn);
    return { outcome: { outcome: 'written', lsns, endLsn }, payload, operationCount };
  }
}
