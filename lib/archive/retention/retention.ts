/**
 * Keeps an archive within its retention and its size bound, for one term of a primary. This file decides when
 * a pass runs, and archive-cleaner.ts says what a pass does.
 *
 * Passes run beside the uploads and never hold them up. Requests cost money, so an idle cluster has about one
 * pass a day.
 */
import { LogOnce } from '../../env/observe/log-once.ts';
import type { Clock } from '../../env/time/clock.ts';
import { Notifier } from '../../env/time/notifier.ts';
import type { Catalog } from '../catalog.ts';
import { ArchiveCleaner, type CleanerOptions, type PassResult } from './archive-cleaner.ts';
import { DAY_MS, PASS_INTERVAL_MS_MIN, type RetentionTiming, retentionTiming } from './retention-timing.ts';
import { type SizeBound, sizeBound } from './size-bound.ts';

export interface RetentionOptions extends CleanerOptions {
  /** Is called after each pass. The catalog lacks the objects that were stored during the pass. */
  readonly onCatalog: (catalog: Catalog) => void;
}

/** A pass that has failed is tried again after this time at the latest. */
const RETRY_MS_MAX = 60_000;

export class Retention {
  readonly #clock: Clock;
  readonly #onCatalog: RetentionOptions['onCatalog'];
  readonly #cleaner: ArchiveCleaner;
  readonly #timing: RetentionTiming;
  readonly #bound: SizeBound;
  readonly #wakeUp: Notifier;
  readonly #failures: LogOnce;

  #latest: PassResult | undefined;
  #hasFailed = false;
  /** How many passes in a row have found a problem. */
  #troubledPassCount = 0;
  #needsSnapshot = false;
  /** What the archiver has stored since the latest successful pass began. */
  #stored = { sizeBytes: 0, snapshotCount: 0 };

  constructor(options: RetentionOptions) {
    const { archive, clock, logger } = options;
    this.#clock = clock;
    this.#onCatalog = options.onCatalog;
    this.#cleaner = new ArchiveCleaner(options);
    this.#timing = retentionTiming(archive.retentionMs);
    this.#bound = sizeBound(archive.sizeBytesMax);
    this.#wakeUp = new Notifier(clock);
    this.#failures = new LogOnce(logger, 'can not clean up the archive');
  }

  /** The size of this cluster's objects. What was stored during a pass may count twice until the next one. */
  get sizeBytes(): number {
    return (this.#latest?.catalog.sizeBytes ?? 0) + this.#stored.sizeBytes;
  }

  /** Why the latest pass failed or what it found wrong, or null. */
  get error(): string | null {
    return this.#failures.reason ?? null;
  }

  /** True if damage, a gap or the size bound calls for a new snapshot. */
  get needsSnapshot(): boolean {
    return this.#needsSnapshot;
  }

  /** Tells that the archiver has stored an object. */
  noteStored(sizeBytes: number): void {
    this.#stored.sizeBytes += sizeBytes;
    this.#wakeUp.notify();
  }

  /** Tells that the archiver has stored a manifest. */
  noteSnapshot(): void {
    this.#stored.snapshotCount += 1;
    this.#needsSnapshot = false;
    this.#wakeUp.notify();
  }

  /** Runs until the signal aborts, and never rejects. The epoch's object must be in the archive already. */
  async run(signal: AbortSignal): Promise<void> {
    signal.addEventListener('abort', () => this.#wakeUp.close(), { once: true });
    while (!signal.aborted) {
      await this.#pass(signal);
      await this.#waitUntilDue(signal);
    }
  }

  async #pass(signal: AbortSignal): Promise<void> {
    const before = { ...this.#stored };
    try {
      const result = await this.#cleaner.pass(signal);
      this.#latest = result;
      this.#hasFailed = false;
      this.#stored.sizeBytes -= before.sizeBytes;
      this.#stored.snapshotCount -= before.snapshotCount;
      // A snapshot that the pass has not seen may be the one that it asks for.
      this.#needsSnapshot = result.needsSnapshot && this.#stored.snapshotCount === 0;
      if (result.problem === undefined || result.isHealed) this.#failures.end();
      else this.#failures.note(result.problem);
      this.#troubledPassCount = this.error === null ? 0 : this.#troubledPassCount + 1;
      this.#onCatalog(result.catalog);
    } catch (error) {
      if (signal.aborted) return;
      this.#hasFailed = true;
      this.#failures.note(error);
    }
  }

  async #waitUntilDue(signal: AbortSignal): Promise<void> {
    const sinceMs = this.#clock.monotonicMs();
    while (!signal.aborted) {
      const leftMs = sinceMs + this.#intervalMs() - this.#clock.monotonicMs();
      if (leftMs <= 0) return;
      await this.#wakeUp.next(leftMs);
    }
  }

  /** Returns the time from the end of one pass to the next. It shrinks as the archiver stores more. */
  #intervalMs(): number {
    const { periodMs, doubtMs } = this.#timing;
    const latest = this.#latest;
    if (this.#hasFailed || latest === undefined) return Math.min(periodMs, RETRY_MS_MAX);

    const { sizeBytes, snapshotCount } = this.#stored;
    const canFreeRoom = latest.canDeleteMore || snapshotCount > 0;
    const isUrgent = canFreeRoom && this.sizeBytes > this.#bound.urgentBytes;
    if (isUrgent || sizeBytes >= this.#bound.growthBytesPerPass) return PASS_INTERVAL_MS_MIN;
    // A new snapshot may have healed the problem. Only one pass hurries, in case the store spoils each snapshot.
    if (snapshotCount > 0 && this.#troubledPassCount === 1) return PASS_INTERVAL_MS_MIN;
    // Marks are empty, so they call for no pass.
    const isGrowing = sizeBytes + snapshotCount > 0;
    if (isGrowing || latest.canDeleteMore || latest.problem !== undefined) return periodMs;
    return latest.catalog.snapshots.length > 1 ? doubtMs : DAY_MS;
  }
}
