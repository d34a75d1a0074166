/**
 * Deletes expired keys on the primary. Reads already hide a key once it has expired. But its row stays in
 * every node's table until a delete is logged.
 *
 * The expirer finds the keys through an index, and deletes them in rounds between clients' writes. The more
 * clients write, the larger the rounds are.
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
  /**
   * Called about once a second, on replicas as well as on the primary. The calls begin when a key first gets
   * an expiry time.
   */
  readonly onSecond: () => void;
}

const INTERVAL_MS = 1_000;
const KEYS_PER_BATCH = 512;
/**
 * One round deletes at most this many batches of expired keys. The query that finds the keys blocks the event
 * loop, and this limit keeps it to a few milliseconds.
 */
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
   * Schedules the next search for expired keys. Call this after SQLite has applied writes. No search is
   * scheduled as long as no key has ever had an expiry time.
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
      // Only warn, because the next pass finds the same keys again. Do not warn if this node is stopping or
      // is no longer the primary: the failure is expected then.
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
      // Pause for as long as this round took, so that deleting expired keys uses at most half of the time.
      await sleep(clock, clock.monotonicMs() - begunMs, signal);
      // Size the next round to delete about two keys for each client write during this round. Every written
      // key may expire later, so deleting has to be faster than writing.
      const clientWrites = table.visible.lsn - begunLsn - deletedCount;
      batchCount = Math.min(1 + Math.floor((2 * clientWrites) / KEYS_PER_BATCH), BATCHES_PER_ROUND_MAX);
    }
  }

  /**
   * Deletes the expired keys, and returns how many it deleted. It skips keys that have been written or
   * deleted after `foundAtLsn`.
   */
  async #delete(due: readonly DueKey[], foundAtLsn: number): Promise<number> {
    const { table, groupCommit, expired } = this.#options;
    const shouldDelete = (key: string): boolean => !table.hasChanged(key, foundAtLsn);
    // Skip keys that have been written or deleted since they were found. The keys come from SQLite, which may
    // not have applied the latest writes yet.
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
