/** Logs the progress of a table's migration, from the main thread: the writer's is busy in SQLite. */
import { statSync } from 'node:fs';
import type { Logger } from '../../../env/observe/logger.ts';
import type { Clock, Timer } from '../../../env/time/clock.ts';

const INTERVAL_MS = 10_000;

export class MigrationLog implements Disposable {
  readonly #path: string;
  readonly #logger: Logger;
  readonly #clock: Clock;
  #startedMs: number | undefined;
  #timer: Timer | undefined;

  constructor(path: string, logger: Logger, clock: Clock) {
    this.#path = path;
    this.#logger = logger;
    this.#clock = clock;
  }

  /** Logs the step now, and again at intervals until the next one begins. */
  noteStep(step: string): void {
    this.#startedMs ??= this.#clock.monotonicMs();
    const writtenBytes = statSync(`${this.#path}-wal`, { throwIfNoEntry: false })?.size ?? 0;
    this.#logger.info('migrating the table', { step, elapsedMs: this.#elapsedMs, writtenBytes });
    this.#timer?.cancel();
    this.#timer = this.#clock.setTimer(INTERVAL_MS, () => this.noteStep(step));
  }

  noteOpened(): void {
    if (this.#startedMs === undefined) return;
    this.#logger.info('migrated the table', { elapsedMs: this.#elapsedMs });
  }

  [Symbol.dispose](): void {
    this.#timer?.cancel();
  }

  get #elapsedMs(): number {
    return Math.round(this.#clock.monotonicMs() - this.#startedMs!);
  }
}
