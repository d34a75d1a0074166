/**
 * Deletes what has expired, on the primary: reads hide a key from its deadline on, but the log says when it
 * is gone from the tables of all nodes. Keys are found by an index, and deleted some hundred at a time beside
 * what clients write.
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
  /** Does this node take writes? */
  readonly isWritable: () => boolean;
  /** Called every second while there are keys that expire, on replicas, too. */
  readonly onSecond: () => void;
}

const INTERVAL_MS = 1_000;
const KEYS_PER_BATCH = 512;
/** While SQLite lacks more, clients need its time. */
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

  /** The table may have its first row with a deadline: without any, there is nothing to look for. */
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
      // Where that fails, they are found again.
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
      // Half of the time is for others.
      await sleep(clock, clock.monotonicMs() - begunMs, signal);
    }
  }
}
