/** The batches of one transaction of a restore. A later renewal may need one of their values. */
import { OperationCursor, decodeRenewal } from '../../protocol/operation-codec.ts';
import type { Batch } from '../../protocol/operation.ts';
import { putOfRenewal, replaceRenewals } from '../../protocol/renewal.ts';
import type { Value } from '../../protocol/value.ts';
import { contentBytesOf } from '../format/log-object.ts';

export class GatheredBatches {
  /** The size of the transaction, with one value for each renewed key. */
  bytes = 0;
  readonly #batches: Batch[] = [];
  readonly #lastRenewalLsns = new Map<string, number>();
  /** Only a lookup fills this index, so a log without renewals does not pay for it. */
  readonly #values = new Map<string, Buffer>();
  #indexedCount = 0;

  add(batch: Batch): void {
    this.#batches.push(batch);
    this.bytes += contentBytesOf(batch);
    const cursor = new OperationCursor(batch.payload);
    for (let lsn = batch.firstLsn; cursor.next(); lsn += 1) {
      if (!cursor.isRenewal) continue;
      const { key, valueBytes } = decodeRenewal(batch.payload, cursor);
      if (!this.#lastRenewalLsns.has(key)) this.bytes += valueBytes;
      this.#lastRenewalLsns.set(key, lsn);
    }
  }

  /**
   * Returns the batches without renewals. Only a key's last write in a transaction reaches the table. So a
   * delete can hold the place of each earlier renewal, and a renewal before a put may get any value.
   * @param earlierValueOf returns the value that a key had before these batches.
   */
  expanded(earlierValueOf: (key: string, lsn: number) => Value): readonly Batch[] {
    if (this.#lastRenewalLsns.size === 0) return this.#batches;
    return this.#batches.map((batch) =>
      replaceRenewals(batch, (renewal, lsn) => {
        const { key } = renewal;
        if (lsn !== this.#lastRenewalLsns.get(key)) return { kind: 'delete', key };
        return putOfRenewal(renewal, this.lastValueOf(key) ?? earlierValueOf(key, lsn));
      }),
    );
  }

  /** Returns the bytes of the key's last put among the batches, if there is one. */
  lastValueOf(key: string): Buffer | undefined {
    for (const { payload } of this.#batches.slice(this.#indexedCount)) {
      for (const cursor = new OperationCursor(payload); cursor.next();) {
        if (!cursor.isPut) continue;
        const { keyStart, valueStart, end } = cursor;
        this.#values.set(payload.toString('utf8', keyStart, valueStart), payload.subarray(valueStart, end));
      }
    }
    this.#indexedCount = this.#batches.length;
    return this.#values.get(key);
  }
}
