/**
 * Turns the log's renewals back into puts, and keeps their values for later readers of the log.
 *
 * By the time a watcher or a salvage reads a renewal, the key may have another value, and the put may be gone
 * from this node's log. So the store keeps one copy of each renewed value, until its last renewal has left the
 * log. The copy enters the store in the same transaction as the renewal.
 */
import type { Batch, DataOperation, RenewOperation } from '../../protocol/operation.ts';
import { putOfRenewal, replaceRenewals } from '../../protocol/renewal.ts';
import type { StoredRow } from '../../protocol/row.ts';
import type { Value } from '../../protocol/value.ts';
import { ReplayBacklog } from './replay-backlog.ts';
import type { RenewedValue, RenewedValueChanges, Store } from './store.ts';

interface UnstoredValue extends RenewedValue {
  /** No renewal before this LSN waits for the store. */
  readonly firstLsn: number;
}

export class RenewedValues {
  /** This backlog counts the values that the log's renewals leave out since the last checkpoint. */
  readonly backlog = new ReplayBacklog();
  readonly #store: Pick<Store, 'renewedValue'>;
  readonly #rowOf: (key: string) => StoredRow | undefined;
  readonly #unstored = new Map<string, UnstoredValue>();
  #removedThroughLsn = 0;

  /** @param rowOf returns a key's current row, even if it has expired. */
  constructor(store: Pick<Store, 'renewedValue'>, rowOf: (key: string) => StoredRow | undefined) {
    this.#store = store;
    this.#rowOf = rowOf;
  }

  /** True if the store has the values of all renewals so far. */
  get isStored(): boolean {
    return this.#unstored.size === 0;
  }

  /** Returns the value of a renewal. It may be unknown if the renewal is not in this node's log. */
  get(renewal: RenewOperation): Value | undefined {
    const id = idOf(renewal);
    return this.#unstored.get(id)?.value ?? this.#store.renewedValue(id);
  }

  /** Returns the log's next batch with puts in place of renewals, or the same object if it has none. */
  expand(batch: Batch): Batch {
    return replaceRenewals(batch, this.#expandOne);
  }

  readonly #expandOne = (renewal: RenewOperation, lsn: number): DataOperation => {
    // After a crash in a rewind, the table lacks rows that the old tail renews.
    const value = this.#rowOf(renewal.key)?.value ?? this.get(renewal);
    // Only a damaged table knows no value. The key stays absent, which the comparison of tables reports.
    if (value === undefined) return { kind: 'delete', key: renewal.key };
    const id = idOf(renewal);
    this.#unstored.set(id, { id, value, firstLsn: this.#unstored.get(id)?.firstLsn ?? lsn, lastLsn: lsn });
    this.backlog.add(lsn, renewal.valueBytes);
    return putOfRenewal(renewal, value);
  };

  /** Returns the changes for the store's transaction that ends at `throughLsn`. */
  changesThrough(throughLsn: number): RenewedValueChanges {
    const values = [...this.#unstored.values()].filter(({ firstLsn }) => firstLsn <= throughLsn);
    return { values, removedThroughLsn: this.#removedThroughLsn };
  }

  noteApplied(throughLsn: number): void {
    for (const { id, lastLsn } of this.#unstored.values()) {
      if (lastLsn <= throughLsn) this.#unstored.delete(id);
    }
  }

  /** Call this only when no crash can bring the removed log back. */
  noteLogRemoved(throughLsn: number): void {
    this.#removedThroughLsn = throughLsn;
  }
}

/** The id includes the key, so that a damaged row can't spoil the past of another key with the same value. */
function idOf({ valueHash, key }: RenewOperation): string {
  return valueHash + key;
}
