import { setTimeout as sleep } from 'node:timers/promises';

import type { SeededRandom } from '../../../support/seeded-random.ts';
import type { MutationOutcome } from '../../histories/history-record.ts';
import type { WriteAnswer } from './write-client.ts';

const PAUSE_MS_MAX = 3;
const BURST_INTERVAL_MS = 50;

/** The writers of one round, while they run. */
export class Load {
  /** A writer waits this long after a failure, so that it doesn't spin while there is no primary. */
  refusedPauseMs = 20;
  readonly #writers: Promise<void>[] = [];
  readonly #counts: Record<MutationOutcome, number> = {
    ok: 0,
    'not-found': 0,
    failed: 0,
    'ack-timeout': 0,
    'position-lost': 0,
    unknown: 0,
  };
  readonly #statuses = new Map<number | undefined, number>();
  #isStopping = false;
  #pauseMsMax = PAUSE_MS_MAX;
  #isEased = false;
  #nextBurst: Promise<void> | undefined;

  get isStopping(): boolean {
    return this.#isStopping;
  }

  get counts(): Readonly<Record<MutationOutcome, number>> {
    return this.#counts;
  }

  /** Makes each writer pause for a random time, up to this one, between an answer and its next write. */
  pace(pauseMsMax: number): void {
    this.#pauseMsMax = pauseMsMax;
  }

  /**
   * Slows the writers down to some hundred writes a second, in bursts whose writes can share a sync. That
   * leaves the processors to the nodes that recover from a fault.
   */
  ease(): void {
    this.#isEased = true;
  }

  /** A writer waits for this between an answer and its next write. */
  pause(random: SeededRandom): Promise<void> {
    if (!this.#isEased) return sleep(random.uniform() * this.#pauseMsMax);
    this.#nextBurst ??= sleep(BURST_INTERVAL_MS).then(() => {
      this.#nextBurst = undefined;
    });
    return this.#nextBurst;
  }

  add(writer: Promise<void>): void {
    this.#writers.push(writer);
  }

  count({ outcome, status }: WriteAnswer): void {
    this.#counts[outcome] += 1;
    this.#statuses.set(status, this.answered(status) + 1);
  }

  /** How many were answered with this HTTP status. */
  answered(status: number | undefined): number {
    return this.#statuses.get(status) ?? 0;
  }

  /** @throws Error when that takes longer than `timeoutMs`. */
  async acknowledged(count: number, timeoutMs: number): Promise<void> {
    const deadlineMs = performance.now() + timeoutMs;
    while (this.#counts.ok < count) {
      if (performance.now() > deadlineMs) {
        throw new Error(
          `${this.#counts.ok} writes were acknowledged within ${timeoutMs} ms, ` +
            `expected ${count}: ${JSON.stringify(this.#counts)}`,
        );
      }
      await sleep(2);
    }
  }

  /** Resolves when every write has its outcome. */
  async stop(): Promise<void> {
    this.#isStopping = true;
    await Promise.all(this.#writers);
  }
}
