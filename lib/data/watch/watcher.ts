/**
 * Tracks one watching client's position in the log. A watcher queues no events. It keeps only the range of
 * LSNs that it still has to read, so a stalled client costs no more than a client that keeps up.
 *
 * With `initial`, the watcher first lists the rows written up to one LSN, page by page, and then reads the
 * log from that LSN. A row that changes during the listing may be missing from its page, and arrives from the
 * log instead. The client's view is therefore complete only when the watcher has read the log up to the LSN
 * of the last page. Until then the watcher reports no position to resume from.
 */
import type { EpochHistory } from '../../protocol/epoch-history.ts';
import type { KeyRange, PageRange } from '../../protocol/key-range.ts';
import { KIB } from '../../base/limits.ts';
import type { Batch } from '../../protocol/operation.ts';
import { OperationCursor } from '../../protocol/operation-codec.ts';
import type { Position } from '../../protocol/position.ts';
import { Notifier } from '../../env/time/notifier.ts';
import type { Clock } from '../../env/time/clock.ts';
import type { KeyPage } from '../../storage/table/store.ts';
import type { ChangeFeed, FeedMember } from './change-feed.ts';
import type { KeySelection } from './key-selection.ts';

/** An event reports either a change of a key, or only a position. */
export interface WatchEvent {
  readonly key?: string;
  /** The key's value. A value that was read from the log is a UTF-8 buffer, which all watchers share. */
  readonly value?: string | Buffer | undefined;
  readonly expiresAtMs?: number | null | undefined;
  readonly deleted?: 'request' | 'expired';
  /**
   * A watch that resumes from this position gets exactly the events that follow. Only the last event of a
   * batch has a position.
   */
  position?: Position | undefined;
}

/** Lists rows of the table, leaving out rows that were written after `throughLsn`. */
export type ReadPage = (range: PageRange, throughLsn: number) => Promise<KeyPage>;

export interface WatcherOptions {
  readonly feed: ChangeFeed;
  readonly clock: Clock;
  readonly history: () => EpochHistory;
  readonly selection: KeySelection;
  readonly hasValues: boolean;
  readonly afterLsn: number;
  /**
   * If given, the watcher lists the current rows first. SQLite must have applied the log through `afterLsn`.
   */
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
  /**
   * The range of the log that this watcher still has to read: after `#afterLsn`, through `#dueLsn`. It holds
   * every change of a watched key that the feed has seen and the client has not received.
   */
  #afterLsn: number;
  #dueLsn: number;
  /** The key ranges whose current rows still have to be listed, for a watch that starts with `initial`. */
  readonly #ranges: (KeyRange & { after?: string })[];
  /**
   * The watcher must read the log through this LSN before it sends its first position to the client. The
   * field is undefined once that position is sent.
   */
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
   * Returns the next events, at least one. If no selected key changes within `timeoutMs`, it returns an event
   * with only a position. Calls must not overlap.
   * @throws the error given to `fail`; ShiplogError `position-compacted`, `log-damaged` or `store-failed`.
   */
  async next(timeoutMs: number): Promise<readonly WatchEvent[]> {
    const { feed, clock } = this.#options;
    for (const endMs = clock.monotonicMs() + timeoutMs; ;) {
      if (this.#failure !== undefined) throw this.#failure;
      const events: WatchEvent[] = [];
      if (this.#ranges.length > 0) {
        await feed.batches.inTurn(() => this.#list(events));
        // Hold the page back until the change feed has reached the LSN at which the page was read. SQLite may
        // be ahead of the feed, so the page may have writes that watchers must not see yet.
        while (feed.lsn < this.#firstLsn! && this.#failure === undefined) {
          await this.#notifier.next(PAGE_POLL_MS);
        }
        if (feed.lsn < this.#firstLsn!) continue;
      } else if (this.#firstLsn !== undefined) {
        if (this.#afterLsn < this.#firstLsn) await this.#read(events, this.#firstLsn);
        else return this.#positionAlone(this.#afterLsn);
      } else if (this.#afterLsn < this.#dueLsn) {
        await this.#read(events, this.#dueLsn);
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
    for (const { key, value, expiresAtMs } of entries) events.push({ key, value, expiresAtMs });
    if (isLast) this.#ranges.shift();
    else range.after = entries.at(-1)!.key;
    this.#firstLsn = lsn;
  }

  /**
   * Reads the log up to `throughLsn`, and adds the changes of watched keys to `events`. If `throughLsn` is
   * inside a batch, the rest of that batch is skipped for good. The caller must therefore be sure that the
   * skipped part changes no watched key.
   */
  #read(events: WatchEvent[], throughLsn: number): Promise<void> | undefined {
    const piece = { events, bytes: 0 };
    return this.#options.feed.batches.read(
      this.#afterLsn,
      (batch) => this.#take(batch, throughLsn, piece) && batch.lastLsn < throughLsn,
    );
  }

  /**
   * Adds a batch's changes of watched keys to `piece.events`. Returns false if it stopped early at the size
   * limit.
   *
   * The limit is checked just before adding an event, not after. A call that adds the batch's last event
   * therefore always reaches the end of the batch, where it attaches the position to that event.
   */
  #take(
    { payload, firstLsn, lastLsn }: Batch,
    throughLsn: number,
    piece: { readonly events: WatchEvent[]; bytes: number },
  ): boolean {
    const { hasValues, history } = this.#options;
    const operation = new OperationCursor(payload);
    let last: WatchEvent | undefined;
    for (let lsn = firstLsn; lsn <= throughLsn && operation.next(); lsn += 1) {
      if (lsn <= this.#afterLsn || !operation.isData) continue;
      const key = payload.toString('utf8', operation.keyStart, operation.valueStart);
      if (!this.selection.has(key)) continue;
      if (piece.bytes >= PIECE_BYTES) return false;
      if (operation.isPut) {
        last = {
          key,
          value: hasValues ? payload.subarray(operation.valueStart, operation.end) : undefined,
          expiresAtMs: operation.expiresAtMs,
          position: undefined,
        };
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
}
