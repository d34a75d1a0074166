/**
 * Keeps unchanged values out of the log when only a key's TTL changes (a touch).
 *
 * The primary first processes a touch as a put of the full value. Every node will hold that value in memory,
 * so limits and quotas must count it. Just before the put is logged, this class replaces it with a renewal: a
 * log record with the new expiry time, but without the value.
 */
import { hashOfValue, replaceOperations } from '../protocol/renewal.ts';
import type { OperationCursor } from '../protocol/operation-codec.ts';
import type { RenewOperation } from '../protocol/operation.ts';
import type { StoredRow } from '../protocol/row.ts';
import { isSameValue } from '../protocol/value.ts';
import type { VisibleTable } from '../storage/table/visible-table.ts';
import type { Wal } from '../storage/wal/wal.ts';

/**
 * If a value is smaller than this, the log record for a change of its TTL repeats the value. Omitting it
 * would save little space, and each node would have to read the value from its table to apply the record.
 */
const RENEWED_BYTES_MIN = 256;

export interface RenewerOptions {
  readonly wal: Pick<Wal, 'segments' | 'history'>;
  readonly table: Pick<VisibleTable, 'get'>;
  /**
   * Returns true if a TTL change may be logged as a renewal, a record that omits the value. Once this has
   * returned true, the primary rejects replicas whose software is too old to read renewals.
   */
  readonly admitRenewal: () => boolean;
}

export class Renewer {
  readonly #options: RenewerOptions;
  /**
   * When only a key's TTL changes, as with EXPIRE, the log can sometimes omit the value. This map holds the
   * keys in the current group commit that qualify, each with its row from before the change.
   */
  readonly #rows = new Map<string, StoredRow>();

  constructor(options: RenewerOptions) {
    this.#options = options;
  }

  /**
   * Call this when a write that changes only this key's TTL joins a group commit. It remembers the key's
   * current row if `compact` may leave the unchanged value out of the log.
   */
  noteTouch(key: string): void {
    const row = this.#options.table.get(key);
    if (row === undefined || Buffer.byteLength(row.value) < RENEWED_BYTES_MIN) return;
    if (row.lsn >= this.#renewableFromLsn) this.#rows.set(key, row);
  }

  /**
   * Shrinks a batch of encoded writes before it is logged. A write that only changes a key's TTL still
   * contains the whole value, and this method removes that value where possible. Pass every batch, in log
   * order.
   */
  compact(payloads: readonly Buffer[]): readonly Buffer[] {
    if (this.#rows.size === 0) return payloads;
    const payload = Buffer.concat(payloads);
    return [replaceOperations(payload, (cursor) => this.#renewalOf(payload, cursor))];
  }

  endGroup(): void {
    if (this.#rows.size > 0) this.#rows.clear();
  }

  /**
   * When only a key's TTL changes, as with EXPIRE, the log record can omit the value. That is allowed only if
   * the key's previous write is at or after this LSN, which is the later of two positions:
   * - The start of the current log segment. Readers of the log still need the omitted values, so nodes store
   *   them separately. If each such value also appears once in the segment, that extra storage can't outgrow
   *   the log.
   * - The start of the current epoch (the primary's term). Replaying the record then needs no value from an
   *   earlier epoch, which a node may lack if it was rolled back after a failover.
   */
  get #renewableFromLsn(): number {
    const { segments, history } = this.#options.wal;
    return Math.max(segments.at(-1)?.firstLsn ?? Infinity, history.current!.firstLsn);
  }

  #renewalOf(payload: Buffer, cursor: OperationCursor): RenewOperation | undefined {
    if (!cursor.isData) return undefined;
    const key = payload.toString('utf8', cursor.keyStart, cursor.valueStart);
    const row = this.#rows.get(key);
    if (row === undefined) return undefined;
    if (!cursor.isPut || !isSameValue(cursor.readValue(), row.value) || !this.#options.admitRenewal()) {
      this.#rows.delete(key);
      return undefined;
    }
    const { expiresAtMs } = cursor;
    return {
      kind: 'renew',
      key,
      valueBytes: cursor.end - cursor.valueStart,
      valueHash: hashOfValue(row.value),
      ...(expiresAtMs !== null && { expiresAtMs }),
    };
  }
}
