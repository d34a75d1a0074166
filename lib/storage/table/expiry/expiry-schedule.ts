/**
 * Finds the expired keys of a table that has no index of its rows' expiry times (see sqlite/format/expiry-blocks.ts).
 *
 * A heap in memory orders the rows that expire soon. The invariant is that every row that expires before the
 * *horizon* has an entry there. Two sources keep it:
 * - Shortly before the horizon, a scan adds the rows of the next span of time, and moves the horizon to its end.
 * - Each transaction reports the expiry times that it has written.
 *
 * Writes remove no entries. An entry is checked against its row when it is due, and dropped if the row is gone or
 * expires later. A full heap drops its latest entries and lowers the horizon, so a later scan reads them again.
 *
 * In a long run of due rows, those that share a page should share a transaction. So they come in the table's order.
 */
import { Broadcast } from '../../../base/async/broadcast.ts';
import { DeadlineHeap } from './deadline-heap.ts';
import type { Scanner } from '../read/scans.ts';
import type { DueKey } from '../store.ts';

/** About 17 minutes. A scan reads the neighbours of its rows too, so shorter spans would read them more often. */
export const SCAN_SPAN_MS = 2 ** 20;

/** The heap takes at most 16 MiB, and a long run half as much again. */
const ENTRIES_MAX = 2 ** 20;
/** A span is scanned this long before it begins, because it may be large. */
const SCAN_AHEAD_MS = 60_000;
const SLICE_ROWS = 2_048;
/** An expired row stays scheduled until it is gone, because its delete may fail, or it may await a repair. */
const RECHECK_MS = 5_000;
/** A run is long after this many rows. Each call then sorts up to as many more, which takes a few milliseconds. */
export const LONG_RUN_ROWS = 16_384;

export class ExpirySchedule {
  readonly #store: Scanner;
  readonly #entriesMax: number;
  readonly #heap = new DeadlineHeap();
  /** The due entries of a long run, with the row id in place of the time. */
  readonly #byRowId = new DeadlineHeap();
  /** The entries that have been taken since none was due. */
  #runLength = 0;
  /** It first moves when somebody asks for due keys, so a replica schedules nothing. */
  #horizonMs = -Infinity;
  /** While a scan runs, the invariant holds only up to the horizon that it began with. */
  #scanningFromMs: number | undefined;
  #scanFailure: { readonly error: unknown } | undefined;
  readonly #scanProgress = new Broadcast();

  /** @param store must show each transaction that has been passed to `noteWritten`. */
  constructor(store: Scanner, entriesMax = ENTRIES_MAX) {
    this.#store = store;
    this.#entriesMax = entriesMax;
  }

  /** @param deadlines the expiry time and the row id of each written row, in turn. */
  noteWritten(deadlines: ArrayLike<number>): void {
    for (let index = 0; index < deadlines.length; index += 2) {
      this.#add(deadlines[index]!, deadlines[index + 1]!);
    }
  }

  /**
   * Returns up to `countMax` keys that expire at or before `untilMs`, and were not returned in the last
   * `RECHECK_MS` plus `lagMs`. Calls must not overlap.
   */
  async dueKeys(untilMs: number, countMax: number, lagMs = 0): Promise<readonly DueKey[]> {
    for (;;) {
      const failure = this.#scanFailure;
      this.#scanFailure = undefined;
      if (failure !== undefined) throw failure.error;
      this.#scanIfDue(untilMs);
      if (this.#hasDue(untilMs)) {
        const due = await this.#takeDue(untilMs, countMax, lagMs);
        if (due.length > 0) return due;
      } else if ((this.#scanningFromMs ?? Infinity) <= untilMs) await this.#scanProgress.next();
      else return [];
    }
  }

  #hasDue(untilMs: number): boolean {
    return this.#byRowId.size > 0 || this.#heap.earliestMs <= untilMs;
  }

  async #takeDue(untilMs: number, countMax: number, lagMs: number): Promise<readonly DueKey[]> {
    if (this.#runLength >= LONG_RUN_ROWS) this.#sortSome(untilMs);
    const rowIds = [];
    while (rowIds.length < countMax && this.#hasDue(untilMs)) {
      rowIds.push((this.#byRowId.size > 0 ? this.#byRowId : this.#heap).pop());
    }
    this.#runLength = this.#hasDue(untilMs) ? this.#runLength + rowIds.length : 0;
    try {
      const rows = await this.#store.scan('dueRows', { rowIds, untilMs });
      for (const [rowId] of rows) this.#add(untilMs + RECHECK_MS + lagMs, rowId);
      return rows.flatMap(([, key, expiresAtMs, state]) =>
        key === null ? [] : { key, expiresAtMs, ...(state === 'damaged' && { isDamaged: true }) },
      );
    } catch (error) {
      for (const rowId of rowIds) this.#add(untilMs, rowId);
      throw error;
    }
  }

  #sortSome(untilMs: number): void {
    const sizeMax = Math.min(this.#byRowId.size + LONG_RUN_ROWS, this.#entriesMax / 2);
    while (this.#byRowId.size < sizeMax && this.#heap.earliestMs <= untilMs) {
      const rowId = this.#heap.pop();
      this.#byRowId.push(rowId, rowId);
    }
  }

  #add(atMs: number, rowId: number): void {
    if (atMs >= this.#horizonMs) return;
    this.#heap.push(atMs, rowId);
    if (this.#heap.size >= this.#entriesMax) this.#horizonMs = this.#heap.keepEarliest(3 / 4);
  }

  /** A scan waits until the heap has room, or it would only fill the heap again with the same rows. */
  #scanIfDue(nowMs: number): void {
    const hasRoom = this.#heap.size + this.#byRowId.size < this.#entriesMax / 4;
    if (this.#scanningFromMs !== undefined || !hasRoom || nowMs + SCAN_AHEAD_MS < this.#horizonMs) return;
    this.#scanningFromMs = this.#horizonMs;
    this.#horizonMs = (Math.floor((nowMs + SCAN_AHEAD_MS) / SCAN_SPAN_MS) + 1) * SCAN_SPAN_MS;
    void this.#scan();
  }

  /** Has no lower limit, and so also finds expired rows whose next check lay beyond the horizon. */
  async #scan(): Promise<void> {
    try {
      let after: number | undefined;
      do {
        const { deadlines, next } = await this.#store.scan('deadlineSlice', {
          after,
          beforeMs: this.#horizonMs,
          countMax: SLICE_ROWS,
        });
        this.noteWritten(deadlines);
        this.#scanProgress.fire();
        after = next;
      } while (after !== undefined);
    } catch (error) {
      this.#scanFailure = { error };
      this.#horizonMs = Math.min(this.#horizonMs, this.#scanningFromMs!);
    }
    this.#scanningFromMs = undefined;
    this.#scanProgress.fire();
  }
}
