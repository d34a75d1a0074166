import { assert } from '../base/errors.ts';
import { encodeOperations } from '../protocol/operation-codec.ts';
import type { DiskShortage } from '../storage/disk-reserve.ts';
import type { VisibleTable } from '../storage/table/visible-table.ts';
import { PagedChange } from './pages/paged-change.ts';
import { type Decision, type GroupView, type QueueEntry, operationsOf } from './queue-entry.ts';
import { isPageKey } from '../protocol/pages.ts';
import { isDamage } from '../storage/table/check/table-damage.ts';

/** Stands for a damaged row, so that a write can heal it. As a page, it counts as altered. */
const DAMAGED_ROW = { value: '' };

/** A write that is about to join its group, as the commit checks see it. */
export class PendingWrite {
  readonly entry: QueueEntry;
  readonly group: GroupView;
  /** Set while the disk is nearly full. */
  readonly shortage: DiskShortage | undefined;
  /** The bytes that the group will log with this write. It is set once the decision is final. */
  groupBytes = 0;
  mayUseReserve = false;
  mayExceedQuota = false;
  readonly #table: VisibleTable;
  #decision: Decision;
  #change: PagedChange | undefined;

  constructor(entry: QueueEntry, group: GroupView, table: VisibleTable, shortage: DiskShortage | undefined) {
    this.entry = entry;
    this.group = group;
    this.shortage = shortage;
    this.#table = table;
    this.#decision = entry.decide(group);
  }

  get decision(): Decision {
    return this.#decision;
  }

  set decision(decision: Decision) {
    this.#decision = decision;
    this.#change = undefined;
  }

  /** The rows before and after the write. This decodes the write, so a check should rule it out first. */
  get change(): PagedChange {
    return (this.#change ??= this.#compareRows());
  }

  /** Leaves out the operations on these keys. */
  skip(keys: ReadonlySet<string>): void {
    const { outcome } = this.#decision;
    assert(outcome.outcome === 'written', 'a refused write has no operations');
    const all = operationsOf(this.#decision);
    const operations = all.filter(({ key }) => !keys.has(key));
    const firstLsn = this.group.endLsn + 1;
    let { endLsn } = this.group;
    const lsns = outcome.lsns.map((lsn) =>
      lsn === null || keys.has(all[lsn - firstLsn]!.key) ? null : (endLsn += 1),
    );
    this.decision = {
      outcome: { ...outcome, lsns, endLsn },
      payload: encodeOperations(operations),
      operationCount: operations.length,
      operations,
    };
  }

  #compareRows(): PagedChange {
    const operations = operationsOf(this.#decision);
    const rowBefore: PagedChange['rowBefore'] = (key) => {
      const last = this.group.unsyncedWriteOf(key);
      if (last !== undefined) return last.kind === 'put' ? last : undefined;
      try {
        return this.#table.storedRow(key);
      } catch (error) {
        // Any other row may be a root that still needs the pages which this write deletes.
        const mayBeUnknown = isPageKey(key) || operations.some((operation) => operation.key === key);
        if (isDamage(error) && mayBeUnknown) return DAMAGED_ROW;
        throw error;
      }
    };
    const existsBefore = (key: string): boolean => {
      const last = this.group.unsyncedWriteOf(key);
      return last === undefined ? this.#table.hasStoredRow(key) : last.kind === 'put';
    };
    this.#decision = { ...this.#decision, operations };
    return new PagedChange(
      operations,
      { rowBefore, existsBefore },
      this.entry.commit.walkedTree,
      this.#decision.bulkDeletes?.freedBytes,
    );
  }
}
