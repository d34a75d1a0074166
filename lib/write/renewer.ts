/**
 * Keeps a key's value out of the log when only its TTL changes, as with EXPIRE (a touch).
 *
 * The primary first treats a touch as a write of the whole value. Just before logging, this class replaces
 * that write with a renewal: a record with the new expiry time, but no value. It does so this late because
 * limits and quotas must still count the value: every node loads it into memory to apply the renewal.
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
   * Call this before logging a write that changes only the key's TTL, such as EXPIRE. The log can sometimes
   * omit the unchanged value. If this key qualifies, the method remembers its row, so that `compact` can
   * remove the value from the log record.
   */
  noteTouch(key: string): void {
    const row = this.#options.table.get(key);
    if (row === undefined || Buffer.byteLength(row.value) < RENEWED_BYTES_MIN) return;
    if (row.lsn >= this.#renewableFromLsn) this.#rows.set(key, row);
  }

  /**
   * Keeps commands such as EXPIRE from logging a large value again. They arrive here as a put of the
   * unchanged value with a new TTL. Where possible, this method replaces that put with a short record without
   * the value.
   *
   * Pass all writes, in log order. Otherwise this method could miss that a key's value has changed.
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
   * The log record of a TTL change, such as EXPIRE, may omit the value only if the key was last written at or
   * after this LSN. That last write must be:
   * - In the current log segment. Nodes keep copies of omitted values for readers of the log. This rule keeps
   *   those copies from taking more space than the log itself.
   * - In the current epoch (the primary's term). A node that was rolled back after a failover may lack values
   *   from earlier epochs, and could then not replay the record.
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
