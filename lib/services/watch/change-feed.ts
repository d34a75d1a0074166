/**
 * Scans new log operations once for all of a node's watchers. When an operation changes a watched key, the
 * feed tells the watcher only the LSN. The watcher reads the operation from the log itself, once its client
 * is ready for more.
 *
 *   committer ─▶ batch-reader ─▶ change-feed ── "LSN 42 matches" ─▶ watcher ─▶ GET /watch
 *                     └────────────────── the operations ──────────────▲
 */
import { LIMITS } from '../../base/limits.ts';
import type { Batch } from '../../protocol/operation.ts';
import { OperationCursor } from '../../protocol/operation-codec.ts';
import { Notifier } from '../../env/time/notifier.ts';
import { type Clock, sleep } from '../../env/time/clock.ts';
import { INDEXED_OPERATIONS_MIN } from '../../storage/table/write/indexed-frame.ts';
import type { BatchReader } from './batch-reader.ts';
import { type KeySelection, SelectionIndex } from './key-selection.ts';

export interface FeedMember {
  readonly selection: KeySelection;
  /**
   * Tells the watcher that the operation at `lsn` changes a key it watches. The feed reports all such
   * operations of a batch in the same turn of the event loop.
   */
  noteMatch(lsn: number): void;
  fail(error: Error): void;
}

export interface ChangeFeedOptions {
  readonly batches: BatchReader;
  readonly clock: Clock;
  /**
   * Returns the highest LSN that watchers may see. It is never in the middle of a batch.
   * @throws if the node can no longer serve watchers.
   */
  readonly shownLsn: () => number;
}

/** Commits are still cached for this long after the last watcher has left, because it may reconnect. */
const LINGER_MS = 10_000;

export class ChangeFeed {
  readonly batches: BatchReader;
  readonly #shownLsn: () => number;
  readonly #members = new Set<FeedMember>();
  readonly #index = new SelectionIndex<FeedMember>();
  readonly #clock: Clock;
  readonly #notifier: Notifier;
  #lsn = 0;
  #isRunning = false;
  #stoppedMs = Number.NEGATIVE_INFINITY;

  constructor({ batches, clock, shownLsn }: ChangeFeedOptions) {
    this.batches = batches;
    this.#shownLsn = shownLsn;
    this.#clock = clock;
    this.#notifier = new Notifier(clock);
  }

  /** The LSN through which the feed has scanned. A new watcher is told only of later changes. */
  get lsn(): number {
    return this.#lsn;
  }

  add(member: FeedMember): void {
    if (!this.#isRunning) this.#lsn = this.#shownLsn();
    this.#members.add(member);
    this.#index.add(member, member.selection);
    if (!this.#isRunning) void this.#run();
  }

  delete(member: FeedMember): void {
    if (this.#members.delete(member)) this.#index.delete(member, member.selection);
    if (this.#members.size === 0) this.wake();
  }

  noteCommitted(batches: readonly Batch[]): void {
    const isWanted = this.#isRunning || this.#clock.monotonicMs() - this.#stoppedMs < LINGER_MS;
    if (isWanted) this.batches.keep(batches);
    else this.batches.clear();
    this.wake();
  }

  /** Call this whenever `shownLsn` may have risen. */
  wake(): void {
    this.#notifier.notify();
  }

  async #run(): Promise<void> {
    this.#isRunning = true;
    try {
      while (this.#members.size > 0) {
        const throughLsn = this.#shownLsn();
        // The commit of a huge frame has just taken its time. Heartbeats come first, and then its scan.
        if (throughLsn - this.#lsn >= INDEXED_OPERATIONS_MIN) await sleep(this.#clock, 1);
        const waiting =
          throughLsn <= this.#lsn
            ? this.#notifier.next(LIMITS.heartbeatIntervalMs)
            : this.batches.read(this.#lsn, (batch) => this.#pass(batch) < throughLsn);
        if (waiting !== undefined) await waiting;
      }
    } catch (error) {
      for (const member of this.#members) member.fail(error as Error);
    }
    this.#notifier.close();
    this.#isRunning = false;
    this.#stoppedMs = this.#clock.monotonicMs();
  }

  /** Notifies each watcher whose keys the batch changes, and returns the batch's last LSN. */
  #pass({ payload, firstLsn, lastLsn }: Batch): number {
    const operation = new OperationCursor(payload);
    let lsn = firstLsn;
    const notify = (member: FeedMember): void => member.noteMatch(lsn);
    for (; operation.next(); lsn += 1) {
      if (operation.isData) {
        this.#index.forEachOf(payload.toString('utf8', operation.keyStart, operation.valueStart), notify);
      }
    }
    this.#lsn = lastLsn;
    return lastLsn;
  }
}
