/**
 * Fills the row cache from the scans of the table, and knows whether it has every row.
 *
 * The cache is complete if a scan has offered it all rows, and it has lost none since that scan began. Rows that
 * are damaged or too large don't count.
 */
import { OperationCursor, encodeOperations } from '../../../protocol/operation-codec.ts';
import type { KeyedRow } from '../../../protocol/row.ts';
import { hashOfKey } from '../key-hash.ts';
import type { ScannedRows } from '../store.ts';
import { ENTRY_WORDS_MAX } from './cache-entry.ts';
import type { RowCache } from './row-cache.ts';

/** What the fill needs to know about the writes that SQLite lacks. */
export interface PendingState {
  readonly visible: { readonly lsn: number };
  readonly applied: { readonly lsn: number };
  isPending(key: Buffer, start: number, end: number, hash: number): boolean;
}

export class CacheFill {
  readonly #cache: RowCache;
  readonly #table: PendingState;
  /** The cache's `lossCount` as last seen, and an LSN that is no older than any row that it has lost. */
  #losses = { count: 0, throughLsn: 0 };
  /** The `lossCount` at which the last scan began that could bring back all lost rows, or -1 if it gave up. */
  #scannedAt = 0;
  #state: 'incomplete' | 'filling' | 'filled' = 'incomplete';
  #hasScanAddedRows = false;

  constructor(cache: RowCache, table: PendingState) {
    this.#cache = cache;
    this.#table = table;
  }

  get isComplete(): boolean {
    return this.#state === 'filled' && this.#cache.lossCount === this.#scannedAt;
  }

  /** True while the running scan should pass its rows to `keep`. */
  get wantsRows(): boolean {
    return this.#state === 'filling';
  }

  /** True if the cache has lost rows, and has room for them again. */
  get wantsScan(): boolean {
    const hasLostRows = this.#cache.lossCount !== this.#scannedAt;
    return hasLostRows && !this.wantsRows && this.#cache.hasMuchRoom && this.#areLostRowsStored();
  }

  beginScan(): void {
    this.#hasScanAddedRows = false;
    if (this.isComplete || !this.#cache.hasRoom || !this.#areLostRowsStored()) return;
    this.#scannedAt = this.#cache.lossCount;
    this.#state = 'filling';
  }

  keep({ atLsn, puts, lsns }: ScannedRows): void {
    // Only the pending writes can show that a scanned row is out of date, so all after `atLsn` must still be there.
    if (this.#table.applied.lsn > atLsn) return this.#giveUp();
    this.#hasScanAddedRows = true;
    const bytes = Buffer.from(puts.buffer, puts.byteOffset, puts.length);
    const put = new OperationCursor(bytes);
    for (let index = 0; put.next(); index += 1) {
      if (!this.#cache.hasRoom) return this.#giveUp();
      const hash = hashOfKey(bytes, put.keyStart, put.valueStart);
      if (this.#table.isPending(bytes, put.keyStart, put.valueStart, hash)) continue;
      if (this.#cache.peek(bytes, put.keyStart, put.valueStart, hash) === undefined) {
        this.#cache.update(bytes, put, hash, lsns[index]!);
      }
    }
  }

  endScan(): void {
    if (this.wantsRows) this.#state = 'filled';
  }

  /** A damaged table can have rows that its index has replaced or deleted, so the scanned ones must go. */
  failScan(): void {
    if (!this.wantsRows && !this.#hasScanAddedRows) return;
    this.#cache.clear();
    this.#scannedAt = this.#cache.lossCount;
    this.#state = 'incomplete';
  }

  #giveUp(): void {
    this.#state = 'incomplete';
    this.#scannedAt = -1;
  }

  /** A scan can't bring back a lost row that is still pending. */
  #areLostRowsStored(): boolean {
    const count = this.#cache.lossCount;
    if (count !== this.#losses.count) this.#losses = { count, throughLsn: this.#table.visible.lsn };
    return this.#table.applied.lsn >= this.#losses.throughLsn;
  }
}

/** Leaves out the rows that are too large for the cache, so that no thread copies them. */
export function scannedRowsOf(soundRows: readonly KeyedRow[], atLsn: number): ScannedRows {
  const rows = soundRows.filter(({ value }) => value.length < 4 * ENTRY_WORDS_MAX);
  const puts = encodeOperations(
    rows.map(({ key, value, expiresAtMs }) =>
      expiresAtMs === null ? { kind: 'put', key, value } : { kind: 'put', key, value, expiresAtMs },
    ),
  );
  return { atLsn, puts, lsns: new Float64Array(rows.map(({ lsn }) => lsn)) };
}
