/**
 * One pass over new operations for all watchers of a node. It hands nothing out: it tells each watcher
 * concerned that the log has something for it, and the watcher reads that when its client has room.
 *
 *   committer ─▶ batch-reader ─▶ change-feed ── "LSN 42 is for you" ─▶ watcher ─▶ GET /watch
 *                     └────────────────── the operations ─────────────────▲
 */
import { LIMITS } from '../../base/limits.ts';
import type { Batch } from '../../protocol/operation.ts';
import { OperationCursor } from '../../protocol/operation-codec.ts';
import { Notifier } from '../../env/time/notifier.ts';
import type { Clock } from '../../env/time/clock.ts';
import type { BatchReader } from './batch-reader.ts';
import { type KeySelection, SelectionIndex } from './key-selection.ts';

export interface FeedMember {
  readonly selection: KeySelection;
  /** The operation at `lsn` is on a selected key. All of one batch are told in the same turn. */
  noteMatch(lsn: number): void;
  fail(error: Error): void;
}

export interface ChangeFeedOptions {
  readonly batches: BatchReader;
  readonly clock: Clock;
  /** The end of the last batch that watchers may see. Throws when they may see nothing any more. */
  readonly shownLsn: () => number;
}

export class ChangeFeed {
  readonly batches: BatchReader;
  readonly #shownLsn: () => number;
  readonly #members = new Set<FeedMember>();
  readonly #index = new SelectionIndex<FeedMember>();
  readonly #notifier: Notifier;
  #lsn = 0;
  #isRunning = false;

  constructor({ batches, clock, shownLsn }: ChangeFeedOptions) {
    this.batches = batches;
    this.#shownLsn = shownLsn;
    this.#notifier = new Notifier(clock);
  }

  /** The pass has come so far. A member that is added now hears of all matches after it. */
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

  /** `shownLsn` may say something else by now. */
  wake(): void {
    this.#notifier.ring();
  }

  async #run(): Promise<void> {
    this.#isRunning = true;
    try {
      while (this.#members.size > 0) {
        const throughLsn = this.#shownLsn();
        if (throughLsn <= this.#lsn) await this.#notifier.next(LIMITS.heartbeatIntervalMs);
        else await this.batches.read(this.#lsn, (batch) => this.#pass(batch) < throughLsn);
      }
    } catch (error) {
      for (const member of this.#members) member.fail(error as Error);
    }
    this.#notifier.close();
    this.#isRunning = false;
  }

  /** @returns how far the pass has come. */
  #pass({ payload, firstLsn, lastLsn }: Batch): number {
    const operation = new OperationCursor(payload);
    let lsn = firstLsn;
    const tell = (member: FeedMember): void => member.noteMatch(lsn);
    for (; operation.next(); lsn += 1) {
      if (operation.isData) {
        this.#index.forEachOf(payload.toString('utf8', operation.keyStart, operation.valueStart), tell);
      }
    }
    this.#lsn = lastLsn;
    return lastLsn;
  }
}
