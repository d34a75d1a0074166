/** Starts a snapshot when one is due. Snapshots run one at a time, beside the upload of the log. */
import { Broadcast } from '../../base/async/broadcast.ts';
import { LogOnce } from '../../env/observe/log-once.ts';
import type { TaskStatus } from '../../protocol/status-document.ts';
import type { ArchiveTerm } from './archive-term.ts';
import type { LogUploader } from './log-uploader.ts';
import { reasonForSnapshot } from './snapshot-plan.ts';
import { SnapshotUpload } from './snapshot-upload.ts';

/** After a failure, the next attempt waits at least this many times as long as the copy of the table took. */
const RETRY_FACTOR = 10;

export interface SnapshotSchedulerOptions {
  readonly term: ArchiveTerm;
  readonly log: Pick<LogUploader, 'isBlocked' | 'refusalCount' | 'skipTo'>;
  readonly retryMs: number;
  /** Asks for an upload of the log ahead of its interval. */
  readonly requestUpload: () => void;
  readonly onStored: () => void;
}

export class SnapshotScheduler {
  readonly #options: SnapshotSchedulerOptions;
  readonly #failure: LogOnce;
  readonly #logChanges = new Broadcast();
  #running: { readonly upload: SnapshotUpload; readonly ended: Promise<void> } | undefined;
  #previous: { readonly tookMs: number; readonly endedMs: number } | undefined;
  #retryAtMs = 0;

  constructor(options: SnapshotSchedulerOptions) {
    this.#options = options;
    this.#failure = new LogOnce(options.term.source.logger, 'can not archive a snapshot; trying again');
  }

  /** Resolves when the snapshot that is under way has succeeded or failed. */
  get running(): Promise<void> | undefined {
    return this.#running?.ended;
  }

  get tasks(): readonly TaskStatus[] {
    const upload = this.#running?.upload;
    return upload === undefined ? [] : [{ name: 'archive snapshot', ...upload.meter.progress }];
  }

  get error(): string | undefined {
    return this.#failure.reason;
  }

  /** Wakes a snapshot that waits for the log. Call it at each tick, and after each round. */
  wake(): void {
    this.#logChanges.fire();
  }

  startIfDue(isRequested: boolean): void {
    const { term, log } = this.#options;
    const { source, archive, progress } = term;
    const monotonicMs = source.environment.clock.monotonicMs();
    if (this.#running !== undefined || monotonicMs < this.#retryAtMs) return;
    const previous = this.#previous;
    const reason = reasonForSnapshot({
      base: progress.run?.base,
      isRequested: isRequested || log.isBlocked,
      endLsn: source.wal.end.lsn,
      replayBytes: progress.replayBytes,
      tableBytes: source.store.sizeBytes(),
      nowMs: source.nowMs(),
      retentionMs: archive.retentionMs,
      previous: previous && { tookMs: previous.tookMs, agoMs: monotonicMs - previous.endedMs },
    });
    if (reason === undefined) return this.#failure.end();
    const upload = new SnapshotUpload(term, (lsn) => this.#untilLogReaches(lsn));
    const ended = this.#run(upload, reason).then(() => {
      this.#running = undefined;
    });
    this.#running = { upload, ended };
  }

  async #run(upload: SnapshotUpload, reason: string): Promise<void> {
    const { term, retryMs, onStored } = this.#options;
    const { source, progress, signal } = term;
    const { clock } = source.environment;
    const startedMs = clock.monotonicMs();
    try {
      const snapshot = await upload.run();
      const endedMs = clock.monotonicMs();
      this.#previous = { tookMs: endedMs - startedMs, endedMs };
      this.#failure.end();
      progress.noteSnapshot(snapshot);
      const ms = Math.round(endedMs - startedMs);
      source.logger.info('archived a snapshot', { lsn: snapshot.lsn, ms, reason });
      onStored();
    } catch (error) {
      if (signal.aborted) return;
      this.#failure.note(error);
      this.#retryAtMs = clock.monotonicMs() + Math.max(retryMs, RETRY_FACTOR * upload.copyMs);
    }
  }

  async #untilLogReaches(lsn: number): Promise<void> {
    const { term, log, requestUpload } = this.#options;
    const { progress, signal } = term;
    // A store that takes the parts may have recovered, so a blocked log gets a whole further attempt.
    const refusalCountMax = log.refusalCount + 1;
    for (;;) {
      if (term.uploadableLsn() >= lsn) {
        if (progress.run === undefined) return progress.beginRun(lsn);
        if (progress.run.uploadedLsn >= lsn) return;
        if (log.isBlocked && log.refusalCount > refusalCountMax) return log.skipTo(lsn);
        requestUpload();
      }
      await this.#logChanges.next(signal);
    }
  }
}
