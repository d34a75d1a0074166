/**
 * Detects that the data directory or its current generation was removed, renamed, unmounted or replaced. The
 * node could keep writing to its open files, but the next start would not find those writes.
 */
import { ShiplogError, messageOf } from '../../base/errors.ts';
import type { Clock, Timer } from '../../env/time/clock.ts';
import { setPauseTimer } from '../../env/time/ticks.ts';
import type { Logger } from '../../env/observe/logger.ts';
import { LogOnce } from '../../env/observe/log-once.ts';
import type { DataDirectory } from './data-directory.ts';
import type { LossMark } from './loss-mark.ts';

const CHECK_INTERVAL_MS = 1_000;
/** A hung disk must not block the exit of the process. */
const FINAL_CHECK_TIMEOUT_MS = 1_000;

export interface DirectoryMonitorOptions {
  readonly clock: Clock;
  readonly logger: Logger;
  readonly directory: Pick<DataDirectory, 'findMissing'>;
  readonly mark: Pick<LossMark, 'leave'>;
  /** Is called once if the directory is gone. The node must then stop. */
  readonly onGone: (error: Error) => void;
}

export class DirectoryMonitor {
  readonly #options: DirectoryMonitorOptions;
  readonly #failureLog: LogOnce;
  #timer: Timer | undefined;
  #isStopped = false;

  constructor(options: DirectoryMonitorOptions) {
    this.#options = options;
    this.#failureLog = new LogOnce(
      options.logger,
      'can not tell whether the data directory is still in its place',
    );
  }

  start(): void {
    if (this.#isStopped) return;
    this.#timer = setPauseTimer(this.#options.clock, CHECK_INTERVAL_MS, () => {
      void this.#check().then((gone) => {
        if (gone === undefined) this.start();
        else if (!this.#isStopped) this.#options.onGone(gone);
      });
    });
  }

  stop(): void {
    this.#isStopped = true;
    this.#timer?.cancel();
  }

  /**
   * Checks whether the loss of the data directory caused `failure`, because the log or SQLite may fail before
   * the periodic check notices it. If so, leaves the `LossMark`.
   * @returns an error that describes the loss, or `failure` if the directory is in place.
   */
  async reasonFor(failure: Error): Promise<Error> {
    const timeout = Promise.withResolvers<undefined>();
    const timer = this.#options.clock.setTimer(FINAL_CHECK_TIMEOUT_MS, () => timeout.resolve(undefined));
    const gone = await Promise.race([this.#checkAndMarkLoss(), timeout.promise]);
    timer.cancel();
    return gone ?? failure;
  }

  async #checkAndMarkLoss(): Promise<Error | undefined> {
    const gone = await this.#check();
    if (gone === undefined) return undefined;
    await this.#options.mark.leave().catch((error: unknown) => {
      this.#options.logger.warn(
        'nothing beside the data directory will tell the next start that this one is gone: ' +
          'without follow or peers it would found a new cluster there',
        { reason: messageOf(error) },
      );
    });
    return gone;
  }

  async #check(): Promise<Error | undefined> {
    const { directory } = this.#options;
    try {
      const path = await directory.findMissing();
      this.#failureLog.end();
      if (path === undefined) return undefined;
      return new ShiplogError(
        'log-poisoned',
        `${path} was removed, renamed, unmounted or replaced while this node was running: ` +
          'put it back before you start the node again',
      );
    } catch (error) {
      // A failed check does not stop the node. If the disk is broken, the next write detects that.
      this.#failureLog.note(error);
      return undefined;
    }
  }
}
