/**
 * Deletes expired keys on the primary. Reads hide a key from its deadline on, but only a delete in the log
 * removes it from the tables of all nodes. The expirer finds keys through an index, and deletes a few hundred
 * at a time between clients' writes.
 */
import { messageOf } from '../base/errors.ts';
import { KIB } from '../base/limits.ts';
import { WRITE_KINDS } from '../protocol/write-level.ts';
import { type Clock, type Timer, sleep } from '../env/time/clock.ts';
import type { Logger } from '../env/observe/logger.ts';
import type { Counter } from '../env/observe/metrics.ts';
import type { DueKey } from '../storage/table/store.ts';
import type { VisibleTable } from '../storage/table/visible-table.ts';
import type { Deletion } from './commit-request.ts';
import type { GroupCommit } from './group-commit.ts';

export interface ExpirerOptions {
  readonly table: Pick<VisibleTable, 'writeLevel' | 'unappliedBytes' | 'expiredKeys' | 'isExpired'>;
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
/** Expiry pauses while SQLite lags behind the log by more than this, so that clients' writes come first. */
const UNAPPLIED_BYTES_MAX = 1024 * KIB;
const BACKLOG_WAIT_MS = 20;

export class Expirer {
  readonly #options: ExpirerOptions;
  #timer: Timer | undefined;
  #isRunning = false;
  readonly #stopping = new AbortController();

  constructor(options: ExpirerOptions) {
    this.#options = options;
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
    } catch (error) {
      if (!this.#stopping.signal.aborted) {
        this.#options.logger.warn('expired keys could not be deleted; trying again', {
          reason: messageOf(error),
        });
      }
    }
    this.#isRunning = false;
    this.noteApplied();
  }

  async #deleteExpired(): Promise<void> {
    const { table, groupCommit, clock, isWritable, expired } = this.#options;
    const { signal } = this.#stopping;
    let last: DueKey | undefined;
    while (isWritable() && !signal.aborted) {
      if (table.unappliedBytes > UNAPPLIED_BYTES_MAX) {
        await sleep(clock, BACKLOG_WAIT_MS, signal);
        continue;
      }
      const begunMs = clock.monotonicMs();
      const due = table.expiredKeys(last, KEYS_PER_BATCH);
      if (due.length === 0) return;
      last = due.at(-1);
      // If the delete fails, the next pass finds these keys again.
      await new Promise<Deletion>((onResult, onFailed) =>
        groupCommit.execute({
          kind: 'deletes',
          keys: due.map(({ key }) => key),
          shouldDelete: (key) => table.isExpired(key),
          cause: 'expired',
          onResult,
          onFailed,
        }),
      ).then(
        ({ deletedCount }) => expired.increment(deletedCount),
        () => {},
      );
      // Pause as long as the batch took, which leaves half of the time to clients.
      await sleep(clock, clock.monotonicMs() - begunMs, signal);
    }
  }
}
