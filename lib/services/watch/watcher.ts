/**
 * Tracks how far one watching client has read the log. A watcher queues no events. It only remembers a range
 * of unread LSNs, so a stalled client costs no more than one that keeps up.
 *
 * A client can ask to get all current rows first (`initial`). The watcher then takes three steps:
 * 1. It lists the rows page by page. A row that changes during the listing may be missed.
 * 2. It reads the log that was written during the listing, which supplies the missed rows.
 * 3. It sends the first log position from which the client can resume after a disconnect. This step comes
 *    last, because the client's copy of the rows is incomplete until step 2 ends.
 */
import type { EpochHistory } from '../../protocol/epoch-history.ts';
import type { KeyRange, PageRange } from '../../protocol/key-range.ts';
import { KIB } from '../../base/limits.ts';
import { type Batch, KEPT_MARKS, type KeptPart, type RenewOperation } from '../../protocol/operation.ts';
import { OperationCursor, decodeRenewal } from '../../protocol/operation-codec.ts';
import type { Position } from '../../protocol/position.ts';
import { Notifier } from '../../env/time/notifier.ts';
import type { Clock } from '../../env/time/clock.ts';
import type { TimeOfDay } from '../../storage/table/expiry/time-of-day.ts';
import type { KeyPage } from '../../storage/table/read/scans.ts';
import type { ChangeFeed, FeedMember } from './change-feed.ts';
import type { KeySelection } from './key-selection.ts';
import type { RenewedValues } from '../../storage/table/write/renewed-values.ts';
import { ShiplogError } from '../../base/errors.ts';
import { type Value, isBinary } from '../../protocol/value.ts';
import { OUTLINE_VALUE_BYTES } from '../../protocol/watch-outline.ts';

/** An event reports either a change of a key, or only a position. */
export interface WatchEvent {
  readonly key?: string;
  /** The key's value. A value from the log is a buffer that all watchers share, even if it is text. */
  readonly value?: string | Buffer | undefined;
  /** True if `value` is there, and is not UTF-8. */
  readonly isBinary?: boolean;
  readonly expiresAtMs?: number | null | undefined;
  readonly deleted?: 'request' | 'expired';
  readonly kept?: KeptPart | undefined;
  /** True for a position that ends the reading of old log, and so is no heartbeat. */
  readonly isCaughtUp?: true;
  /**
   * The log position from which a client can resume the watch after this event, without missing or repeating
   * a change. If one atomic batch causes several events, only the last has a position.
   */
  position?: Position | undefined;
}

/** Reads one page of rows from the table. Rows last written after `throughLsn` are left out. */
export type ReadPage = (range: PageRange, throughLsn: number) => Promise<KeyPage>;

export interface WatcherOptions {
  readonly feed: ChangeFeed;
  readonly clock: Clock;
  readonly history: () => EpochHistory;
  readonly timeOfDay: Pick<TimeOfDay, 'shownDeadline'>;
  readonly renewedValues: Pick<RenewedValues, 'get'>;
  readonly selection: KeySelection;
  readonly hasValues: boolean;
  readonly outlineExcept?: string | undefined;
  readonly afterLsn: number;
  /** Lists the rows for `initial`. SQLite must then have applied the log through `afterLsn`. */
  readonly readPage: ReadPage | undefined;
}

/**
 * One call of `Watcher.next` stops collecting events once they reach about this many bytes. A single larger
 * value is still returned whole.
 */
export const PIECE_BYTES = 256 * KIB;
const PAGE_POLL_MS = 5;

export class Watcher implements FeedMember {
  readonly selection: KeySelection;
  readonly #options: WatcherOptions;
  readonly #notifier: Notifier;
  /** Every known change that the client has yet to receive lies after `#afterLsn`, through `#dueLsn`. */
  #afterLsn: number;
  #dueLsn: number;
  /** The key ranges that `initial` has yet to list. */
  readonly #ranges: (KeyRange & { after?: string })[];
  /** The watcher reads through this LSN before it sends its first position. Undefined after that. */
  #firstLsn: number | undefined;
  #failure: Error | undefined;

  constructor(options: WatcherOptions) {
    this.#options = options;
    this.selection = options.selection;
    this.#notifier = new Notifier(options.clock);
    this.#ranges = options.readPage === undefined ? [] : [...options.selection.ranges];
    this.#afterLsn = options.afterLsn;
    this.#firstLsn = options.afterLsn;
    options.feed.add(this);
    this.#dueLsn = options.feed.lsn;
  }

  /**
   * Returns one or more events. Calls must not overlap.
   *
   * If no watched key changes within `timeoutMs`, it returns a single event with a position and no key.
   * @throws ShiplogError `position-compacted`, `log-damaged` or `store-failed`.
   * @throws the error given to `fail`, if `fail` has been called.
   */
  async next(timeoutMs: number): Promise<readonly WatchEvent[]> {
    const { feed, clock, history, outlineExcept } = this.#options;
    for (const endMs = clock.monotonicMs() + timeoutMs; ;) {
      if (this.#failure !== undefined) throw this.#failure;
      const events: WatchEvent[] = [];
      if (this.#ranges.length > 0) {
        await feed.batches.serialized(() => this.#list(events));
        // SQLite may hold writes that watchers may not see yet, so the rows wait until the feed has reached
        // the listing's LSN.
        while (feed.lsn < this.#firstLsn! && this.#failure === undefined) {
          await this.#notifier.next(PAGE_POLL_MS);
        }
        if (feed.lsn < this.#firstLsn!) continue;
      } else if (this.#firstLsn !== undefined) {
        if (this.#afterLsn < this.#firstLsn) await this.#read(events, this.#firstLsn);
        else return this.#positionAlone(this.#afterLsn);
      } else if (this.#afterLsn < this.#dueLsn) {
        await this.#read(events, this.#dueLsn);
        // A gateway may replace its watch more often than heartbeats come. Without this position, each new
        // watch would read the log from the same old one.
        if (events.length === 0 && this.#afterLsn >= this.#dueLsn && outlineExcept !== undefined) {
          return [{ position: history().positionOf(this.#afterLsn), isCaughtUp: true }];
        }
        if (events.length === 0 && clock.monotonicMs() >= endMs) return this.#positionAlone(this.#afterLsn);
      } else if (
        !(await this.#notifier.next(endMs - clock.monotonicMs())) &&
        this.#afterLsn >= this.#dueLsn
      ) {
        return this.#positionAlone(Math.max(this.#afterLsn, feed.lsn));
      }
      if (events.length > 0) return events;
    }
  }

  noteMatch(lsn: number): void {
    if (lsn <= this.#afterLsn) return;
    if (this.#dueLsn <= this.#afterLsn && this.#firstLsn === undefined) this.#afterLsn = lsn - 1;
    this.#dueLsn = lsn;
    this.#notifier.notify();
  }

  /** Ends the watch. From now on, `next` throws `error`. */
  fail(error: Error): void {
    this.#failure ??= error;
    this.#options.feed.delete(this);
    this.#notifier.close();
  }

  #positionAlone(lsn: number): readonly WatchEvent[] {
    this.#firstLsn = undefined;
    return [{ position: this.#options.history().positionOf(lsn) }];
  }

  async #list(events: WatchEvent[]): Promise<void> {
    const range = this.#ranges[0]!;
    const { entries, isLast, lsn } = await this.#options.readPage!(range, this.#afterLsn);
    for (const { key, value, expiresAtMs: storedMs } of entries) {
      const expiresAtMs = storedMs && this.#options.timeOfDay.shownDeadline(storedMs);
      events.push({ key, value, isBinary: Buffer.isBuffer(value), expiresAtMs });
    }
    if (isLast) this.#ranges.shift();
    else range.after = entries.at(-1)!.key;
    this.#firstLsn = lsn;
  }

  /**
   * Reads the log through `throughLsn`, and adds the changes of watched keys to `events`.
   *
   * If `throughLsn` lies inside a batch of operations, the rest of that batch is skipped and never read. The
   * caller must ensure that the skipped part changes no watched key.
   */
  #read(events: WatchEvent[], throughLsn: number): Promise<void> | undefined {
    const piece = { events, bytes: 0 };
    return this.#options.feed.batches.read(
      this.#afterLsn,
      (batch) => this.#take(batch, throughLsn, piece) && batch.lastLsn < throughLsn,
    );
  }

  /**
   * Adds an event to `piece.events` for each change of a watched key in the batch. Returns false if it
   * stopped early because the events have reached `PIECE_BYTES`.
   *
   * The method must not stop early after adding the batch's last event, because that event still needs its
   * log position. So the size is checked before adding an event, never after.
   */
  #take(
    { payload, firstLsn, lastLsn }: Batch,
    throughLsn: number,
    piece: { readonly events: WatchEvent[]; bytes: number },
  ): boolean {
    const { hasValues, history, timeOfDay, outlineExcept = '' } = this.#options;
    const operation = new OperationCursor(payload);
    let last: WatchEvent | undefined;
    for (let lsn = firstLsn; lsn <= throughLsn && operation.next(); lsn += 1) {
      if (lsn <= this.#afterLsn || !operation.isData) continue;
      const key = payload.toString('utf8', operation.keyStart, operation.valueStart);
      if (!this.selection.has(key)) continue;
      if (piece.bytes >= PIECE_BYTES) return false;
      if ((operation.isPut || operation.isRenewal) && !key.startsWith(outlineExcept)) {
        last = this.#outlineOf(key, payload, operation);
      } else if (operation.isPut) {
        last = {
          key,
          value: hasValues ? payload.subarray(operation.valueStart, operation.end) : undefined,
          isBinary: hasValues && operation.isBinary,
          expiresAtMs: timeOfDay.shownDeadline(operation.expiresAtMs),
          position: undefined,
        };
      } else if (operation.isRenewal) {
        const renewal = decodeRenewal(payload, operation);
        const value = hasValues ? this.#valueOf(renewal, lsn) : undefined;
        last = {
          key,
          value,
          isBinary: value !== undefined && isBinary(value),
          expiresAtMs: timeOfDay.shownDeadline(operation.expiresAtMs),
          position: undefined,
        };
        piece.bytes += renewal.valueBytes;
      } else {
        last = { key, deleted: operation.isExpiry ? 'expired' : 'request', position: undefined };
      }
      piece.events.push(last);
      piece.bytes += operation.end - operation.start;
      this.#afterLsn = lsn;
    }
    this.#afterLsn = lastLsn;
    if (last !== undefined && this.#firstLsn === undefined) last.position = history().positionOf(lastLsn);
    return true;
  }

  #outlineOf(key: string, payload: Buffer, operation: OperationCursor): WatchEvent {
    const { isRenewal, requestId, valueStart, end } = operation;
    const expiresAtMs = this.#options.timeOfDay.shownDeadline(operation.expiresAtMs);
    if (isRenewal || requestId === KEPT_MARKS.value) return { key, expiresAtMs, kept: 'value' };
    const value = payload.subarray(valueStart, Math.min(end, valueStart + OUTLINE_VALUE_BYTES));
    const kept = requestId === KEPT_MARKS.deadline ? 'deadline' : undefined;
    // The cut may split a character.
    return { key, value, isBinary: true, expiresAtMs, kept };
  }

  #valueOf(renewal: RenewOperation, lsn: number): Value {
    const value = this.#options.renewedValues.get(renewal);
    if (value !== undefined) return value;
    this.#options.feed.batches.refuseCompacted(lsn - 1);
    throw new ShiplogError('store-failed', `the table lacks the value that the log renews at LSN ${lsn}`);
  }
}
