/** The batches of one transaction of a restore. A later renewal may need one of their values. */
import { OperationCursor } from '../../protocol/operation-codec.ts';
import type { Batch } from '../../protocol/operation.ts';
import { contentBytesOf } from '../format/log-object.ts';

export class GatheredBatches {
  readonly batches: Batch[] = [];
  bytes = 0;
  /** Only a lookup fills this index, so a log without renewals does not pay for it. */
  readonly #values = new Map<string, Buffer>();
  #indexedCount = 0;

  add(batch: Batch): void {
    this.batches.push(batch);
    this.bytes += contentBytesOf(batch);
  }

  /** Returns the bytes of the key's last put among the batches, if there is one. */
  lastValueOf(key: string): Buffer | undefined {
    for (const { payload } of this.batches.slice(this.#indexedCount)) {
      for (const cursor = new OperationCursor(payload); cursor.next();) {
        if (!cursor.isPut) continue;
        const { keyStart, valueStart, end } = cursor;
        this.#values.set(payload.toString('utf8', keyStart, valueStart), payload.subarray(valueStart, end));
      }
    }
    this.#indexedCount = this.batches.length;
    return this.#values.get(key);
  }
}
