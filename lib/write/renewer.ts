/**
 * Keeps unchanged values out of the log when only a key's TTL changes (a touch). A touch is processed as a
 * put with the full value, so that limits and quotas count the size that it has in every node's memory. Just
 * before it is logged, this class replaces the put with a renewal, a log record without the value.
 */
import { hashOfValue, replaceOperations } from '../protocol/renewal.ts';
import type { OperationCursor } from '../protocol/operation-codec.ts';
import type { RenewOperation } from '../protocol/operation.ts';
import type { StoredRow } from '../protocol/row.ts';
import { isSameValue } from '../protocol/value.ts';
import type { VisibleTable } from '../storage/table/visible-table.ts';
import type { Wal } from '../storage/wal/wal.ts';

/**
 * If a value is smaller than this, a change of its TTL is logged with the value. Omitting the value would
 * save little, and would make each node read the row.
 */
const RENEWED_BYTES_MIN = 256;

export interface RenewerOptions {
  readonly wal: Pick<Wal, 'segments' | 'history'>;
  readonly table: Pick<VisibleTable, 'get'>;
  /**
   * Returns whether a TTL change may be logged without its value. If so, replicas that are too old to read
   * that format are rejected from then on.
   */
  readonly admitRenewal: () => boolean;
}

export class Renewer {
  readonly #options: RenewerOptions;
  /** The rows whose TTL the current group commit changes, and whose values may be omitted from the log. */
  readonly #rows = new Map<string, StoredRow>();

  constructor(options: RenewerOptions) {
    this.#options = options;
  }

  /** Call this while a group commit is being formed, for each key whose TTL it changes. */
  noteTouch(key: string): void {
    const row = this.#options.table.get(key);
    if (row === undefined || Buffer.byteLength(row.value) < RENEWED_BYTES_MIN) return;
    if (row.lsn >= this.#renewableFromLsn) this.#rows.set(key, row);
  }

  /**
   * Returns a log frame's payloads, with the values removed from TTL changes. Call it for each frame in log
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
   * A TTL change may omit the value only if the row was written at or after this LSN, that is, in the current
   * log segment and epoch. The segment condition limits the old values that nodes must keep to the size of
   * the log. The epoch condition lets a node that was rolled back after a failover replay the log without
   * older rows.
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
