/**
 * Begins the format `expiryBuckets` in a cluster that has been allowed it from its start (see protocol/format-gate).
 *
 * It waits until the table has expiry times and some size. Until then, earlier releases can still open it.
 */
import { LogOnce } from '../../env/observe/log-once.ts';
import type { Logger } from '../../env/observe/logger.ts';
import { type Random, randomId } from '../../env/random.ts';
import type { Clock } from '../../env/time/clock.ts';
import { upgradeRequest } from '../../protocol/format-gate.ts';
import { WRITE_KINDS } from '../../protocol/write-level.ts';
import type { Store } from '../../storage/table/store.ts';
import { thresholds } from '../../storage/table/thresholds.ts';
import type { VisibleTable } from '../../storage/table/visible-table.ts';
import type { GroupCommit } from '../group-commit.ts';
import { BackgroundTask, type PlannedPass } from './background-task.ts';

export interface FormatStarterOptions {
  readonly store: Pick<Store, 'sizeBytes'>;
  readonly table: Pick<VisibleTable, 'writeLevel'>;
  readonly writes: Pick<GroupCommit, 'execute'>;
  readonly clock: Clock;
  readonly random: Random;
  readonly logger: Logger;
  readonly isWritable: () => boolean;
  /** Returns true if the cluster may begin the format. From then on, it refuses followers that don't know it. */
  readonly admit: () => boolean;
}

const PAUSE_MS_MIN = 100;
const PAUSE_MS_MAX = 60_000;

export class FormatStarter extends BackgroundTask {
  readonly #options: FormatStarterOptions;
  readonly #failureLog: LogOnce;
  #pauseMs = PAUSE_MS_MIN;

  constructor(options: FormatStarterOptions) {
    super(options.clock);
    this.#options = options;
    this.#failureLog = new LogOnce(options.logger, "can't begin the format expiryBuckets; trying again");
  }

  /** Why the last attempt has failed, as long as another one is planned. */
  get failure(): string | undefined {
    return this.#failureLog.reason;
  }

  protected plan(): PlannedPass | undefined {
    const { table, store, isWritable, admit } = this.#options;
    const isWanted =
      table.writeLevel >= WRITE_KINDS.expiry.level && table.writeLevel < WRITE_KINDS.expiryBuckets.level;
    if (isWanted && isWritable() && store.sizeBytes() >= thresholds.expiryBucketsBytes && admit()) {
      return { pauseMs: this.#pauseMs, meetsTicks: false, run: () => this.#logUpgradeRecord() };
    }
    this.#failureLog.end();
    this.#pauseMs = PAUSE_MS_MIN;
    return undefined;
  }

  /** After a failure, the write level is still low, so the next pass tries again. */
  #logUpgradeRecord(): Promise<void> {
    const { writes, random } = this.#options;
    return new Promise((resolve) => {
      writes.execute({
        kind: 'operations',
        operations: [{ operation: { kind: 'check', key: '.shiplog/upgrade' } }],
        request: upgradeRequest(randomId(random)),
        isBatch: true,
        awaitsSync: true,
        onResult: () => resolve(),
        onFailed: (error) => {
          this.#failureLog.note(error);
          this.#pauseMs = Math.min(2 * this.#pauseMs, PAUSE_MS_MAX);
          resolve();
        },
      });
    });
  }
}
