/**
 * Has expired keys deleted ten times a second, as Redis does, while a gateway announces them. The expirer alone
 * runs once a second, and finds a key only once SQLite has it. So this task also remembers the short TTLs.
 */
import type { Clock } from '../../../env/time/clock.ts';
import type { WritePath } from '../../../node/extension.ts';
import type { Batch } from '../../../protocol/operation.ts';
import { OperationCursor } from '../../../protocol/operation-codec.ts';
import { BackgroundTask, type PlannedPass } from '../../../write/background/background-task.ts';
import type { EventSettings } from './event-settings.ts';

const INTERVAL_MS = 100;
/** SQLite normally has a write after this time. */
const SHORT_TTL_MS = 5_000;
/** Further keys are left to the expirer's search. */
const REMEMBERED_KEYS_MAX = 8_192;

export class PromptExpiry extends BackgroundTask {
  readonly #path: WritePath;
  readonly #settings: EventSettings;
  readonly #deadlines = new Map<string, number>();
  #prefixes: readonly string[] = [];
  #stopListening: (() => void) | undefined;

  constructor(clock: Clock, path: WritePath, settings: EventSettings) {
    super(clock);
    this.#path = path;
    this.#settings = settings;
  }

  protected plan(): PlannedPass | undefined {
    const { engine, expirer, isWritable } = this.#path;
    this.#prefixes = isWritable() ? this.#settings.notifying.expiryPrefixes : [];
    if (this.#prefixes.length === 0) {
      this.#stopListening?.();
      this.#stopListening = undefined;
      this.#deadlines.clear();
      return undefined;
    }
    this.#stopListening ??= engine.committer.onCommitted((batches) => this.#remember(batches));
    return { pauseMs: INTERVAL_MS, meetsTicks: false, run: () => expirer.runNow(this.#takeDue()) };
  }

  #remember(batches: readonly Batch[]): void {
    for (const { payload, wallMs } of batches) {
      const operation = new OperationCursor(payload);
      while (this.#deadlines.size < REMEMBERED_KEYS_MAX && operation.next()) {
        const { expiresAtMs, keyStart, valueStart } = operation;
        if (expiresAtMs === null || expiresAtMs > wallMs + SHORT_TTL_MS) continue;
        const key = payload.toString('utf8', keyStart, valueStart);
        if (this.#prefixes.some((prefix) => key.startsWith(prefix))) this.#deadlines.set(key, expiresAtMs);
      }
    }
  }

  #takeDue(): readonly string[] {
    const nowMs = this.#path.engine.table.nowMs();
    const due = [...this.#deadlines].filter(([, deadlineMs]) => deadlineMs <= nowMs);
    for (const [key] of due) this.#deadlines.delete(key);
    return due.sort(([, one], [, other]) => one - other).map(([key]) => key);
  }
}
