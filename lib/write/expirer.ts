/**
 * Deletes expired keys on the primary. Reads hide a key from its deadline on, but only a delete in the log
 * removes it from the tables of all nodes. The expirer finds keys through an index, and deletes them in
 * rounds between clients' writes. The more clients write, the larger the rounds are.
 */
import { WRITE_KINDS } from '../protocol/write-level.ts';
import { type Clock, type Timer, sleep } from '../env/time/clock.ts';
import { LogOnce } from '../env/observe/log-once.ts';
import type { Logger } from '../env/observe/logger.ts';
import type { Counter } from '../env/observe/metrics.ts';
import type { DueKey } from '../storage/table/store.ts';
import type { VisibleTable } from '../storage/table/visible-table.ts';
import type { Deletion } from './commit-request.ts';
import type { GroupCommit } from './group-commit.ts';

export interface ExpirerOptions {
  readonly table: Pick<VisibleTable, 'writeLevel' | 'visible' | 'applied' | 'expiredKeys' | 'hasChanged'>;
  readonly groupCommit: Pick<GroupCommit, 'execute'>;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly expired: Counter;
  /** Returns whether this node accepts writes now. */
  readonly isWritable: () => boolean;
  /** The expirer calls this once a second, on replicas too, once the table has had a key with a deadline. */
  readonly onSecond: () => void;
}

const INTERVAL_MS = 1_000;
const KEYS_PER_BATCH = 512;
/** This limit keeps the search of one round, which blocks the event loop, to a few milliseconds. */
const BATCHES_PER_ROUND_MAX = 16;

export class Expirer {
  readonly #options: ExpirerOptions;
  readonly #warning: LogOnce;
  #timer: Timer | undefined;
  #isRunning = false;
  readonly #stopping = new AbortController();

  constructor(options: ExpirerOptions) {
    this.#options = options;
    this.#warning = new LogOnce(options.logger, 'expired keys could not be deleted; trying again');
    this.noteApplied();
  }

  /**
   * Schedules the next pass, unless the table has never had a row with a deadline. Call this after SQLite has
   * applied writes.
   */
  noteApplied(): void {
    if (
      this.#timer !== undefined ||
      this.#isRunning ||
      this.#stopping.signal.aborted ||
      this.#options.table.writeLevel < WRITE_KINDS.expiry.level
    ) {
      return;
    }
    this.#timer = this.#options.clock.setTimer(INTERVAL_MS, () => void this.#run());
  }

  stop(): void {
    this.#stopping.abort(new Error('the table is closing'));
    this.#timer?.cancel();
  }

  async #run(): Promise<void> {
    this.#timer = undefined;
    this.#isRunning = true;
    this.#options.onSecond();
    try {
      await this.#deleteExpired();
      this.#warning.end();
    } catch (error) {
      // The next pass finds the keys again. A node that has ceased to be the primary has nothing to report.
      if (!this.#stopping.signal.aborted && this.#options.isWritable()) this.#warning.note(error);
    }
    this.#isRunning = false;
    this.noteApplied();
  }

  async #deleteExpired(): Promise<void> {
    const { table, clock, isWritable } = this.#options;
    const { signal } = this.#stopping;
    let last: DueKey | undefined;
    let batchCount = 1;
    while (isWritable() && !signal.aborted) {
      const begunMs = clock.monotonicMs();
      const begunLsn = table.visible.lsn;
      const foundAtLsn = table.applied.lsn;
      const due = table.expiredKeys(last, batchCount * KEYS_PER_BATCH);
      if (due.length === 0) return;
      last = due.at(-1);
      const deletedCount = await this.#delete(due, foundAtLsn);
      // Pause as long as the round took, which leaves half of the time to clients.
      await sleep(clock, clock.monotonicMs() - begunMs, signal);
      // Each write of a client may expire in turn. To catch up, the next round deletes twice as many keys.
      const clientWrites = table.visible.lsn - begunLsn - deletedCount;
      batchCount = Math.min(1 + Math.floor((2 * clientWrites) / KEYS_PER_BATCH), BATCHES_PER_ROUND_MAX);
    }
  }

  /** Deletes those of the keys that have not changed since they were found, and returns their number. */
  async #delete(due: readonly DueKey[], foundAtLsn: number): Promise<number> {
    const { table, groupCommit, expired } = this.#options;
    const shouldDelete = (key: string): boolean => !table.hasChanged(key, foundAtLsn);
    // The store still lists keys whose deletes it has not applied yet.
    const keys = due.map(({ key }) => key).filter(shouldDelete);
    const batches = [];
    for (let start = 0; start < keys.length; start += KEYS_PER_BATCH) {
      const batch = keys.slice(start, start + KEYS_PER_BATCH);
      const deleting = new Promise<Deletion>((onResult, onFailed) =>
        groupCommit.execute({
          kind: 'deletes',
          keys: batch,
          shouldDelete,
          cause: 'expired',
          onResult,
          onFailed,
        }),
      );
      batches.push(
        deleting.then(({ deletedCount }) => {
          expired.increment(deletedCount);
          return deletedCount;
        }),
      );
    }
    return (await Promise.all(batches)).reduce((sum, count) => sum + count, 0);
  }
}
