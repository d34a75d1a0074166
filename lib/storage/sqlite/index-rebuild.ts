/**
 * Decides when the writer tries to replace the old index of expiry times, and says why it has not succeeded.
 *
 * A failed attempt may have read the whole table while writes piled up, so the pauses between attempts grow.
 */
import { MIB } from '../../base/limits.ts';

export interface IndexRebuildOptions {
  /** Builds the index. Returns the cause if that fails. */
  readonly build: () => string | undefined;
  readonly monotonicMs: () => number;
}

/** A rebuild leaves this much space to the log. */
const MARGIN_BYTES = 128 * MIB;
const PAUSE_MS_MIN = 10_000;
const PAUSE_MS_MAX = 15 * 60_000;
/** Failed attempts take at most about a tenth of the writer's time. */
const PAUSE_PER_ATTEMPT = 10;

export class IndexRebuild {
  readonly #options: IndexRebuildOptions;
  #failure: string | undefined;
  #pauseMs = 0;
  #dueMs = -Infinity;

  constructor(options: IndexRebuildOptions) {
    this.#options = options;
  }

  /** Tries to build the index if an attempt is due. Returns why the table still lacks it, if it does. */
  advance({
    tableBytes,
    freeBytes,
  }: {
    readonly tableBytes: number;
    readonly freeBytes: number;
  }): string | undefined {
    const { build, monotonicMs } = this.#options;
    const neededBytes = tableBytes / 4 + MARGIN_BYTES;
    if (freeBytes < neededBytes) {
      return `it needs ${Math.ceil(neededBytes / MIB)} MiB free on the data's disk`;
    }
    const startedMs = monotonicMs();
    if (startedMs < this.#dueMs) return this.#failure;
    const cause = build();
    if (cause === undefined) return undefined;
    const endedMs = monotonicMs();
    this.#pauseMs = Math.min(Math.max(2 * this.#pauseMs, PAUSE_MS_MIN), PAUSE_MS_MAX);
    this.#dueMs = endedMs + Math.max(this.#pauseMs, PAUSE_PER_ATTEMPT * (endedMs - startedMs));
    this.#failure = `SQLite, which sorts it in the temporary directory, says: ${cause}`;
    return this.#failure;
  }
}
