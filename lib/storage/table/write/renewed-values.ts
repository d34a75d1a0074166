/**
 * Turns the log's renewals back into puts, and keeps their values for later readers of the log.
 *
 * By the time a watcher or a salvage reads a renewal, the key may have another value, and the put may be gone
 * from this node's log. So the store keeps one copy of each renewed value, until its last renewal has left the
 * log. The copy enters the store in the same transaction as the renewal.
 *
 * If the key's row is damaged, a renewal is *lost*: its put has an empty value, which no read may see.
 */
import type { Batch, DataOperation, RenewOperation } from '../../../protocol/operation.ts';
import { hashOfValue, putOfRenewal, replaceRenewals } from '../../../protocol/renewal.ts';
import type { StoredRow } from '../../../protocol/row.ts';
import type { Value } from '../../../protocol/value.ts';
import { ReplayBacklog } from './replay-backlog.ts';
import type { RenewedValue, RenewedValueChanges, Store } from '../store.ts';
import { DamagedRowError, unlessDamaged } from '../check/table-damage.ts';

interface UnstoredValue extends RenewedValue {
  /** No renewal before this LSN waits for the store. */
  readonly firstLsn: number;
}

export class RenewedValues {
  /** This backlog counts the values that the log's renewals leave out since the last checkpoint. */
  readonly backlog = new ReplayBacklog();
  readonly #store: Pick<Store, 'renewedValue' | 'damage'>;
  readonly #rowOf: (key: string) => StoredRow | undefined;
  readonly #unstored = new Map<string, UnstoredValue>();
  /** The lost renewals that the store has not applied yet. */
  readonly #lostLsns = new Set<number>();
  #lastLostLsn = 0;
  #removedThroughLsn = 0;

  /** @param rowOf returns a key's current row, even if it has expired. */
  constructor(store: Pick<Store, 'renewedValue' | 'damage'>, rowOf: (key: string) => StoredRow | undefined) {
    this.#store = store;
    this.#rowOf = rowOf;
  }

  /** True if the store has the values of all renewals so far. */
  get isStored(): boolean {
    return this.#unstored.size === 0;
  }

  get lastLostLsn(): number {
    return this.#lastLostLsn;
  }

  /** @throws DamagedRowError if the key's pending write at `lsn` is a lost renewal. */
  checkPending(key: string, lsn: number): void {
    if (lsn <= this.#lastLostLsn && this.#lostLsns.has(lsn)) throw new DamagedRowError(key);
  }

  /** Returns the value of a renewal. It may be unknown if the renewal is not in this node's log, or after damage. */
  get(renewal: RenewOperation): Value | undefined {
    const id = idOf(renewal);
    const unstored = this.#unstored.get(id);
    if (unstored !== undefined) return unstored.value;
    return valueIfRenewed(
      renewal,
      unlessDamaged(() => this.#store.renewedValue(id), undefined),
    );
  }

  /** Returns the log's next batch with puts in place of renewals, or the same object if it has none. */
  expand(batch: Batch): Batch {
    return replaceRenewals(batch, this.#expandOne);
  }

  readonly #expandOne = (renewal: RenewOperation, lsn: number): DataOperation => {
    const { key } = renewal;
    const row = unlessDamaged(() => this.#rowOf(key), null);
    // After a crash in a rewind, the table lacks rows that the old tail renews.
    const value =
      row?.value ?? this.get(renewal) ?? valueIfRenewed(renewal, this.#store.damage.offeredValue(key));
    if (value === undefined && row === null) return this.#lose(renewal, lsn);
    // Only a table that has lost the row knows no value. The key stays absent, which the comparison of tables reports.
    if (value === undefined) return { kind: 'delete', key };
    const id = idOf(renewal);
    this.#unstored.set(id, { id, value, firstLsn: this.#unstored.get(id)?.firstLsn ?? lsn, lastLsn: lsn });
    this.backlog.add(lsn, renewal.valueBytes);
    return putOfRenewal(renewal, value);
  };

  #lose(renewal: RenewOperation, lsn: number): DataOperation {
    this.#lostLsns.add(lsn);
    this.#lastLostLsn = lsn;
    return putOfRenewal(renewal, '');
  }

  /** Returns the changes for the store's transaction that ends at `throughLsn`. */
  changesThrough(throughLsn: number): RenewedValueChanges {
    const values = [...this.#unstored.values()].filter(({ firstLsn }) => firstLsn <= throughLsn);
    const lostLsns = this.#lostLsns;
    return { values, removedThroughLsn: this.#removedThroughLsn, ...(lostLsns.size > 0 && { lostLsns }) };
  }

  noteApplied(throughLsn: number): void {
    for (const { id, lastLsn } of this.#unstored.values()) {
      if (lastLsn <= throughLsn) this.#unstored.delete(id);
    }
    for (const lsn of this.#lostLsns) if (lsn <= throughLsn) this.#lostLsns.delete(lsn);
  }

  /** Call this only when no crash can bring the removed log back. */
  noteLogRemoved(throughLsn: number): void {
    this.#removedThroughLsn = throughLsn;
  }
}

function valueIfRenewed({ valueHash }: RenewOperation, value: Value | undefined): Value | undefined {
  return value !== undefined && hashOfValue(value) === valueHash ? value : undefined;
}

/** The id includes the key, so that a damaged row can't spoil the past of another key with the same value. */
function idOf({ valueHash, key }: RenewOperation): string {
  return valueHash + key;
}
