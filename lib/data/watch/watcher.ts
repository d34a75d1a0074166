/**
 * One client's place in the log. It has no queue: two LSNs say which part of the log it still has to read, so
 * a client that reads nothing costs no more than one that keeps up.
 *
 * With `initial` it first lists the rows that were written up to one LSN, page by page, and then reads the
 * log from there. A row that changes meanwhile may be missing from its page, and comes from the log. So it
 * names no position until it has read the log as far as the last page.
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

/** A change of a key, or a position alone. */
export interface WatchEvent {
  readonly key?: string;
  /** From the log it comes as UTF-8, which all watchers share. */
  readonly value?: string | Buffer | undefined;
  readonly expiresAtMs?: number | null | undefined;
  readonly deleted?: 'request' | 'expired';
  /**
   * A watcher that begins after it gets exactly the events that follow. Only the last event of a batch has
   * one.
   */
  position?: Position | undefined;
}

/** Lists rows of the table, without those written after `throughLsn`. */
export type ReadPage = (range: PageRange, throughLsn: number) => Promise<KeyPage>;

export interface WatcherOptions {
  readonly feed: ChangeFeed;
  readonly clock: Clock;
  readonly history: () => EpochHistory;
  readonly selection: KeySelection;
  readonly hasValues: boolean;
  readonly afterLsn: number;
  /** Where the rows come first. The table has to hold all up to `afterLsn`. */
  readonly readPage: ReadPage | undefined;
}

/** One call of `next` brings about so much, or one value. */
export const PIECE_BYTES = 256 * KIB;
const PAGE_POLL_MS = 5;

export class Watcher implements FeedMember {
  readonly selection: KeySelection;
  readonly #options: WatcherOptions;
  readonly #notifier: Notifier;
  /**
   * Every match that the feed has passed and the client lacks is after the first of these, and at most at the
   * second.
   */
  #afterLsn: number;
  #dueLsn: number;
  /** Rows that are still to be listed. */
  readonly #ranges: (KeyRange & { after?: string })[];
  /** The first position that the client hears is this one or a later one; undefined once it has heard it. */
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
   * The next events, at least one. If no selected key changes for `timeoutMs`, that is a position alone.
   * Calls must not overlap.
   * @throws what `fail` was called with; ShiplogError `position-compacted`, `log-damaged`, `store-failed`.
   */
  async next(timeoutMs: number): Promise<readonly WatchEvent[]> {
    const { feed, clock } = this.#options;
    for (const endMs = clock.monotonicMs() + timeoutMs; ;) {
      if (this.#failure !== undefined) throw this.#failure;
      const events: WatchEvent[] = [];
      if (this.#ranges.length > 0) {
        await feed.batches.inTurn(() => this.#list(events));
        // The table may be ahead of what watchers may see.
        while (feed.lsn < this.#firstLsn! && this.#failure === undefined)
          await this.#notifier.next(PAGE_POLL_MS);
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
    this.#notifier.ring();
  }

  /** Ends it: `next` throws `error` from now on. */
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

  /** @param throughLsn no later operation of its batch is a match. */
  #read(events: WatchEvent[], throughLsn: number): Promise<void> | undefined {
    const piece = { events, bytes: 0 };
    return this.#options.feed.batches.read(
      this.#afterLsn,
      (batch) => this.#take(batch, throughLsn, piece) && batch.lastLsn < throughLsn,
    );
  }

  /**
   * @returns false where the piece is full: then it stops before a match, so that the last one of the batch
   * gets the position.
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
