/**
 * Lists the writes of one key, newest first.
 *
 * The log can only be read forwards, so the search reads one stretch between two snapshots at a time, from
 * the newest to the oldest. A row names the LSN of its last write. So the rows in the table and in the
 * snapshots let the search skip the stretches in which the key was not written.
 */
import type { HistoryDone, HistoryRemoval, HistorySet } from '../../protocol/history-document.ts';
import { boundsOfKey } from '../../protocol/key-range.ts';
import { formatPosition } from '../../protocol/position.ts';
import { type StoredRow, formatDeadline } from '../../protocol/row.ts';
import { type Value, valueDocumentOf } from '../../protocol/value.ts';
import type { VisibleTable } from '../../storage/table/visible-table.ts';
import { storedRowOf } from '../past/archived-past.ts';
import { type LogSpan, spanWith } from '../past/log-spans.ts';
import {
  type LoggedRow,
  type RenewedRow,
  lacksValue,
  visitWrites,
  withValue,
} from '../past/logged-writes.ts';
import type { HistoryListener, HistoryRequest } from '../past/past-api.ts';
import type { Past } from '../past/past.ts';
import { hashOfValue } from '../../protocol/renewal.ts';
import { unlessDamaged } from '../../storage/table/check/table-damage.ts';

export interface KeyHistoryDependencies {
  readonly past: Past;
  readonly table: Pick<VisibleTable, 'storedRow' | 'renewedValues'>;
  /** The memory for the values that are found in one stretch of the log. */
  readonly bytesMax: number;
}

interface FoundWrite {
  readonly lsn: number;
  /** The row that the write left, or null for a delete. */
  readonly row: LoggedRow | null;
  readonly isExpiry: boolean;
  readonly wallMs: number;
}

export class KeyHistory {
  readonly #dependencies: KeyHistoryDependencies;
  readonly #request: HistoryRequest;
  readonly #listener: HistoryListener;
  #count = 0;

  constructor(dependencies: KeyHistoryDependencies, request: HistoryRequest, listener: HistoryListener) {
    this.#dependencies = dependencies;
    this.#request = request;
    this.#listener = listener;
  }

  async list(): Promise<Omit<HistoryDone, 'type'>> {
    const { past } = this.#dependencies;
    const { until, limit } = this.#request;
    const sinceMs = await past.beginningMs();
    let lsn: number | undefined = until === undefined ? past.headLsn : await past.lsnOf('until', until);
    while (lsn !== undefined && this.#count < limit) lsn = await this.#listBackFrom(lsn);
    return {
      count: this.#count,
      since: sinceMs === undefined ? null : past.formatTime(sinceMs),
      next: lsn === undefined || this.#lastKnownLsn(lsn) === undefined ? null : this.#positionOf(lsn),
      earliest: past.earliestLsn === undefined ? null : this.#positionOf(past.earliestLsn),
    };
  }

  /** Lists the last writes up to `lsn`. Returns the LSN at which the search goes on, if it does. */
  async #listBackFrom(lsn: number): Promise<number | undefined> {
    const { past } = this.#dependencies;
    this.#listener.onProgress(past.positionOf(lsn));
    const row = await this.#rowAt(lsn);
    const throughLsn = row?.lsn ?? lsn;
    const span = spanWith(past.spans, throughLsn);
    if (span !== undefined) {
      const snapshotLsn = past.snapshots.findLast((snapshot) => snapshot.lsn < throughLsn)?.lsn ?? 0;
      return await this.#listSpan({ afterLsn: Math.max(span.afterLsn, snapshotLsn), throughLsn });
    }
    if (row !== undefined) {
      await this.#emit(this.#setOf(row, null));
      return row.lsn - 1;
    }
    const knownLsn = this.#lastKnownLsn(lsn - 1);
    if (knownLsn !== undefined) {
      const gap = { after: this.#positionOf(knownLsn), through: this.#positionOf(lsn) };
      await this.#listener.onEntry({ type: 'gap', ...gap });
    }
    return knownLsn;
  }

  /** Returns the key's row as of `lsn`, if the table or a snapshot shows it. */
  async #rowAt(lsn: number): Promise<StoredRow | undefined> {
    const { past, table } = this.#dependencies;
    const { key } = this.#request;
    const current = unlessDamaged(() => table.storedRow(key), undefined);
    if (current !== undefined && current.lsn <= lsn) return current;
    const snapshot = past.snapshots.find((each) => each.lsn >= lsn);
    for await (const [row] of snapshot?.rows(boundsOfKey(key)) ?? []) {
      if (row !== undefined && row.lsn <= lsn) return storedRowOf(row);
    }
    return undefined;
  }

  /** Returns the highest LSN up to `lsn` that a snapshot or the log covers. */
  #lastKnownLsn(lsn: number): number | undefined {
    const { spans, snapshots } = this.#dependencies.past;
    const spanLsn = spans.findLast(({ afterLsn }) => afterLsn < lsn)?.throughLsn ?? 0;
    const snapshotLsn = snapshots.findLast((snapshot) => snapshot.lsn <= lsn)?.lsn ?? 0;
    return Math.max(Math.min(spanLsn, lsn), snapshotLsn) || undefined;
  }

  /**
   * Lists the last writes of a span, as many as the limit and the memory allow.
   * @returns the LSN at which the search goes on.
   */
  async #listSpan(span: LogSpan): Promise<number> {
    const { past, bytesMax } = this.#dependencies;
    const bounds = boundsOfKey(this.#request.key);
    const countMax = this.#request.limit - this.#count;
    const reached = past.positionOf(span.throughLsn);
    const found: FoundWrite[] = [];
    let bytes = 0;
    let restLsn = span.afterLsn;
    let previous: LoggedRow | null = null;
    for await (const batch of past.batches(span)) {
      visitWrites(batch, { span, bounds }, ({ lsn, isExpiry, row }) => {
        previous = withValue(row(), previous?.value);
        found.push({ lsn, isExpiry, row: previous, wallMs: batch.wallMs });
        bytes += bytesOf(found.at(-1)!);
      });
      while (found.length > countMax || (bytes > bytesMax && found.length > 1)) {
        const dropped = found.shift()!;
        bytes -= bytesOf(dropped);
        restLsn = dropped.lsn;
      }
      this.#listener.onProgress(reached);
    }
    // The renewals before the span's first put all have the same value.
    const renewed = found.map(({ row }) => row).find(lacksValue);
    const value = renewed && (await this.#valueOf(renewed));
    for (const write of found.reverse()) {
      const row = withValue(write.row, value);
      if (lacksValue(row)) {
        const gap = { after: this.#positionOf(span.afterLsn), through: this.#positionOf(write.lsn) };
        await this.#listener.onEntry({ type: 'gap', ...gap });
        return span.afterLsn;
      }
      await this.#emit(this.#entryOf(write, row));
    }
    return restLsn;
  }

  /** Finds a renewal's value. That fails if its put is gone, and the key changed before another copy was made. */
  async #valueOf({ renewal, lsn }: RenewedRow): Promise<Value | undefined> {
    const kept = this.#dependencies.table.renewedValues.get(renewal);
    if (kept !== undefined) return kept;
    for await (const value of this.#valuesAround(lsn)) {
      if (value !== undefined && hashOfValue(value) === renewal.valueHash) return value;
    }
    return undefined;
  }

  /** Yields the key's values in the table, in the snapshots around `lsn`, and in the log up to the later one. */
  async *#valuesAround(lsn: number): AsyncGenerator<Value | undefined> {
    const { past, table } = this.#dependencies;
    const { key } = this.#request;
    const bounds = boundsOfKey(key);
    yield unlessDamaged(() => table.storedRow(key)?.value, undefined);
    const before = past.snapshots.findLast((each) => each.lsn < lsn);
    const after = past.snapshots.find((each) => each.lsn >= lsn);
    for (const snapshot of [before, after]) {
      for await (const [row] of snapshot?.rows(bounds) ?? []) yield row && storedRowOf(row).value;
    }
    const { throughLsn } = spanWith(past.spans, lsn)!;
    const span = { afterLsn: lsn, throughLsn: Math.min(throughLsn, after?.lsn ?? Infinity) };
    for await (const batch of past.batches(span)) {
      const values: (Value | undefined)[] = [];
      visitWrites(batch, { span, bounds }, ({ row }) => values.push(row()?.value));
      yield* values;
      this.#listener.onProgress(past.positionOf(lsn));
    }
  }

  async #emit(entry: HistorySet | HistoryRemoval): Promise<void> {
    this.#request.signal.throwIfAborted();
    this.#count += 1;
    await this.#listener.onEntry(entry);
  }

  #entryOf({ lsn, isExpiry, wallMs }: FoundWrite, row: StoredRow | null): HistorySet | HistoryRemoval {
    const time = this.#dependencies.past.formatTime(wallMs);
    if (row !== null) return this.#setOf(row, time);
    return { type: isExpiry ? 'expire' : 'delete', position: this.#positionOf(lsn), time };
  }

  #setOf({ lsn, value, expiresAtMs }: StoredRow, time: string | null): HistorySet {
    const expires = expiresAtMs !== null && {
      expires: formatDeadline(this.#dependencies.past.timeOfDay(expiresAtMs)),
    };
    return { type: 'set', position: this.#positionOf(lsn), time, ...valueDocumentOf(value), ...expires };
  }

  #positionOf(lsn: number): string {
    return formatPosition(this.#dependencies.past.positionOf(lsn));
  }
}

/** Estimates the memory of a value. A character of a string takes up to two bytes. */
function bytesOf({ row }: FoundWrite): number {
  return 2 * (row?.value?.length ?? 0);
}
