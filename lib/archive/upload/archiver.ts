/**
 * Archives the log and the table while this node is the primary of one epoch. No write ever waits for it: it
 * reads what is already durable, and a failure only shows in `status`.
 *
 * A timer starts five kinds of work, which run side by side:
 * - a round in each interval: `ArchiveSurvey` if it is due, then `LogUploader` or else `MarkWriter`
 * - a snapshot now and then (`SnapshotScheduler`)
 * - an audit of what has been stored (`ArchiveAudit`)
 * - `Retention`, which schedules itself
 * - `Reencryption`, if the archive has objects of an older key
 */
import { unlessAborted } from '../../base/async/unless-aborted.ts';
import { isShiplogError } from '../../base/errors.ts';
import { readableDuration } from '../../base/readable-units.ts';
import { LogOnce } from '../../env/observe/log-once.ts';
import type { Timer } from '../../env/time/clock.ts';
import { endOfPauseMs, setPauseTimer } from '../../env/time/ticks.ts';
import type { ArchiveAnnouncement, ArchiveStatus } from '../../protocol/archive-document.ts';
import { type Check, triedCheck, untriedCheck } from '../../protocol/check-document.ts';
import { toTimeOfDay } from '../../protocol/clock-correction.ts';
import type { Epoch } from '../../protocol/epoch-history.ts';
import { formatPosition } from '../../protocol/position.ts';
import type { TaskStatus } from '../../protocol/status-document.ts';
import type { ArchiveOptions } from '../archive-options.ts';
import { encodeEpochObject } from '../format/epoch-object.ts';
import { parseObject } from '../format/object-names.ts';
import { ObjectChecker } from '../retention/object-checker.ts';
import { Retention } from '../retention/retention.ts';
import { ArchiveAge } from './archive-age.ts';
import { ArchiveAudit } from './archive-audit.ts';
import { ArchiveProgress } from './archive-progress.ts';
import type { ArchiveSource } from './archive-source.ts';
import { ArchiveSurvey } from './archive-survey.ts';
import type { ArchiveTerm } from './archive-term.ts';
import { CorrectionWriter } from './correction-writer.ts';
import { LogUploader } from './log-uploader.ts';
import { MarkWriter } from './mark-writer.ts';
import { Reencryption } from './reencryption.ts';
import { SnapshotScheduler } from './snapshot-scheduler.ts';

const TICK_MS_MAX = 1_000;
/** After a failure, the next attempt comes after one interval, but no later than this. */
const RETRY_MS_MAX = 10_000;
/** The last upload gets this long if a successor archives the rest, or if the store is already failing. */
const BRIEF_FINISH_MS = 2_000;
/** Otherwise it is given up if the store has taken no object for this long. */
const STALL_MS_MAX = 5_000;
/** The archive is behind if a write waits this much longer than one interval. */
const BEHIND_MS = 300_000;

export interface ArchiverOptions {
  readonly archive: ArchiveOptions;
  readonly source: ArchiveSource;
  /** The epoch of which this node is the primary. It is the current epoch of the log. */
  readonly epoch: Epoch;
  /** Is called about once a second while this node may store objects. */
  readonly onArchiving: () => void;
  /** Is awaited before the epoch's object is stored, which comes before all others. It throws to forbid uploads. */
  readonly admitUploads: () => Promise<void>;
}

export class Archiver {
  readonly epoch: Epoch;
  readonly #term: ArchiveTerm;
  readonly #ending = new AbortController();
  readonly #age = new ArchiveAge();
  readonly #survey: ArchiveSurvey;
  readonly #audit: ArchiveAudit;
  readonly #log: LogUploader;
  readonly #corrections: CorrectionWriter;
  readonly #marks: MarkWriter;
  readonly #snapshots: SnapshotScheduler;
  readonly #retention: Retention;
  readonly #reencryption: Reencryption | undefined;
  readonly #failure: LogOnce;
  readonly #retryMs: number;
  readonly #onArchiving: () => void;
  /** The name of the latest small object that this archiver has stored. */
  #storedName: string | undefined;
  #timer: Timer | undefined;
  #round: Promise<void> | undefined;
  #nextRoundMs = 0;
  #isRoundRequested = false;
  #isRetentionStarted = false;
  #uploadableLsn = -1;
  #finishing: Promise<void> | undefined;
  #lastStoredMs = -Infinity;

  /** Starts archiving. */
  constructor({ archive, source, epoch, onArchiving, admitUploads }: ArchiverOptions) {
    const { clusterId, logger, environment } = source;
    const { signal } = this.#ending;
    const epochObject = encodeEpochObject(clusterId, source.wal.history);
    const term: ArchiveTerm = {
      archive,
      source,
      epoch,
      signal,
      progress: new ArchiveProgress(),
      checker: new ObjectChecker(archive.store, environment.clock, logger),
      isFinishing: () => this.#finishing !== undefined,
      uploadableLsn: () => this.#updateUploadableLsn(),
      put: async ({ name, body }) => {
        await archive.store.put(name, body, signal);
        this.#lastStoredMs = environment.clock.monotonicMs();
        this.#retention.noteStored(body.length);
        const kind = parseObject({ name, sizeBytes: body.length })?.kind;
        if (kind === 'mark' || kind === 'manifest') this.#storedName = name;
      },
      putEpoch: async () => {
        await admitUploads();
        await archive.store.put(epochObject.name, epochObject.body, signal);
        this.#storedName ??= epochObject.name;
      },
    };
    this.epoch = epoch;
    this.#term = term;
    this.#onArchiving = onArchiving;
    this.#retryMs = Math.min(archive.intervalMs, RETRY_MS_MAX);
    this.#failure = new LogOnce(logger, 'can not archive the log');
    this.#survey = new ArchiveSurvey(term);
    this.#audit = new ArchiveAudit(term, this.#survey);
    this.#log = new LogUploader(term);
    this.#corrections = new CorrectionWriter(this.#term);
    this.#marks = new MarkWriter(term);
    const { encryption } = archive.store;
    this.#reencryption = encryption && new Reencryption(term, encryption, () => this.#audit.noteDownload());
    this.#snapshots = new SnapshotScheduler({
      term,
      log: this.#log,
      retryMs: this.#retryMs,
      requestUpload: () => this.requestRound(),
      onStored: () => {
        this.#retention.noteSnapshot();
        this.#audit.noteSnapshot();
        this.requestRound();
      },
    });
    this.#retention = new Retention({
      archive,
      clusterId,
      epoch,
      clock: environment.clock,
      nowMs: () => source.nowMs(),
      logger,
      checker: term.checker,
      onCatalog: (catalog) => this.#survey.noteCatalog(term.checker.withoutDamage(catalog)),
    });
    this.#tick();
  }

  get isRunning(): boolean {
    return !this.#ending.signal.aborted;
  }

  /** The archive still needs the log after this LSN. Null means that it needs none. */
  get neededAfterLsn(): number | null {
    const { source, progress } = this.#term;
    if (progress.catalog === undefined) return source.wal.start.lsn;
    return progress.run?.uploadedLsn ?? null;
  }

  /** True if another primary has used the archive, or may use it. Only a new epoch makes it this node's. */
  get isContested(): boolean {
    return this.#survey.isContested;
  }

  get tasks(): readonly TaskStatus[] {
    return this.#snapshots.tasks;
  }

  status(): ArchiveStatus {
    const { archive, source, progress } = this.#term;
    const { wal, environment } = source;
    const { restorableLsn } = progress;
    const isComplete = restorableLsn === wal.end.lsn;
    const encryption = this.#reencryption?.status();
    return {
      url: archive.store.url,
      isListed: progress.catalog !== undefined,
      ageMs: isComplete ? 0 : this.#age.ageMs(restorableLsn ?? 0, environment.clock.monotonicMs()),
      position: restorableLsn === undefined ? null : formatPosition(wal.history.positionOf(restorableLsn)),
      restorableSince: this.#formatTime(progress.restorableSinceMs),
      snapshotAt: this.#formatTime((progress.run?.base ?? progress.catalog?.snapshots.at(-1))?.wallMs),
      gapCount: progress.gapCount,
      sizeBytes: this.#retention.sizeBytes,
      error: this.#error ?? this.#audit.loss ?? null,
      ...(encryption && { encryption }),
    };
  }

  get #error(): string | null {
    return (
      this.#failure.reason ?? this.#snapshots.error ?? this.#reencryption?.error ?? this.#retention.error
    );
  }

  checks(): readonly Check[] {
    return [this.#uploadCheck(), this.#audit.check()];
  }

  #uploadCheck(): Check {
    const name = 'archive-upload';
    const { ageMs, isListed, position } = this.status();
    if (this.#error !== null) {
      return triedCheck(name, {
        cause: this.#error,
        remedy: 'mend that before the archive gets a gap; writes go on meanwhile',
      });
    }
    if (isListed === true && position === null) return untriedCheck(name, 'the first snapshot is under way');
    if (ageMs > this.#term.archive.intervalMs + BEHIND_MS) {
      return triedCheck(name, {
        cause: `the archive lacks the writes of the last ${readableDuration(ageMs)}`,
        remedy: 'make sure that the store, and the network to it, keep up with the writes',
      });
    }
    return isListed === true ? triedCheck(name, undefined) : untriedCheck(name);
  }

  announcement(): ArchiveAnnouncement {
    const { archive, progress } = this.#term;
    const gapBeforeLsn = progress.gapCount > 0 ? progress.run?.base?.lsn : undefined;
    return {
      url: archive.store.url,
      storedName: this.#storedName,
      gapBeforeLsn,
      keyIds: this.#reencryption?.neededKeyIds,
    };
  }

  /**
   * Uploads the rest of the log, and ends the archiver. Never rejects.
   * @param untilMs the monotonic time until which an upload may go on while it makes progress.
   */
  finish(untilMs = -Infinity): Promise<void> {
    if (!this.isRunning) return Promise.resolve();
    this.#updateUploadableLsn();
    this.#finishing ??= this.#finish(untilMs);
    return this.#finishing;
  }

  /** Ends the archiver at once. A request that is under way may still take effect. */
  abort(): void {
    this.#timer?.cancel();
    this.#ending.abort(new Error('this node no longer archives'));
  }

  async #finish(untilMs: number): Promise<void> {
    const { source, signal } = this.#term;
    const { clock } = source.environment;
    const startMs = clock.monotonicMs();
    const isFailing = this.#failure.reason !== undefined;
    const abortIfDue = (): void => {
      const progressMs = Math.max(this.#lastStoredMs, isFailing ? -Infinity : startMs);
      const leftMs = Math.min(untilMs, progressMs + STALL_MS_MAX) - clock.monotonicMs();
      if (leftMs > 0) {
        deadline = clock.setTimer(leftMs, abortIfDue);
        return;
      }
      source.logger.warn('the last upload takes too long; the next primary archives the rest');
      this.abort();
    };
    let deadline = clock.setTimer(BRIEF_FINISH_MS, abortIfDue);
    await unlessAborted(this.#uploadRest(), signal);
    deadline.cancel();
    this.abort();
  }

  async #uploadRest(): Promise<void> {
    await this.#round;
    // Without its first snapshot, none of the log could be restored.
    if (this.#term.progress.run?.base === undefined) await this.#snapshots.running;
    await this.#round;
    this.#startRound({ isLast: true });
    await this.#round;
  }

  /** After a handover, the replicas report to the successor, so the last upload keeps the LSN that it had. */
  #updateUploadableLsn(): number {
    const { wal } = this.#term.source;
    if (this.#finishing === undefined) {
      const endLsn = wal.history.find(this.epoch.id)!.lastLsn ?? wal.end.lsn;
      this.#uploadableLsn = Math.max(this.#uploadableLsn, Math.min(endLsn, this.#term.source.heldLsn()));
    }
    return this.#uploadableLsn;
  }

  #tick(): void {
    const { archive, source, progress } = this.#term;
    const { clock } = source.environment;
    const nowMs = clock.monotonicMs();
    this.#timer = setPauseTimer(clock, Math.min(archive.intervalMs, TICK_MS_MAX), () => this.#tick());
    this.#age.noteLogEnd(source.wal.end.lsn, nowMs);
    this.#age.forgetThrough(progress.restorableLsn ?? 0);
    const isUrgent = this.#isRoundRequested || this.#survey.isDue || this.#log.hasFullObject;
    if (nowMs >= this.#nextRoundMs || (isUrgent && this.#failure.reason === undefined)) this.#startRound();
    this.#snapshots.wake();
    this.#startSnapshotIfDue();
    this.#startProbesIfDue();
  }

  #startProbesIfDue(): void {
    if (!this.isRunning || this.#term.isFinishing() || this.#survey.isDue || this.isContested) return;
    this.#onArchiving();
    this.#audit.startIfDue();
    this.#reencryption?.startIfDue();
  }

  /** Starts a round now if that is possible, and otherwise at a later tick. */
  requestRound(): void {
    this.#isRoundRequested = true;
    if (this.#failure.reason === undefined) this.#startRound();
  }

  #startRound({ isLast } = { isLast: false }): void {
    if (this.#round !== undefined || !this.isRunning) return;
    // Any object of this epoch makes it the archive's line of history, so its first log record must be safe.
    if (this.#updateUploadableLsn() < this.epoch.firstLsn) return;
    this.#isRoundRequested = false;
    this.#round = this.#runRound(isLast).then(() => {
      this.#round = undefined;
      this.#snapshots.wake();
      this.#startSnapshotIfDue();
      this.#startProbesIfDue();
    });
  }

  async #runRound(isLast: boolean): Promise<void> {
    const { archive, source, signal } = this.#term;
    const { clock } = source.environment;
    this.#nextRoundMs = endOfPauseMs(clock.monotonicMs(), archive.intervalMs);
    try {
      if (this.#survey.isDue) {
        await this.#survey.run();
        this.#corrections.reset();
      }
      this.#startRetention();
      if (this.#corrections.isDue) await this.#corrections.write();
      const hasUploaded = await this.#log.upload();
      if (isLast) await this.#marks.write();
      else if (hasUploaded || (await this.#marks.writeIfDue())) await this.#survey.checkBaseIfDue();
      this.#failure.end();
    } catch (error) {
      if (signal.aborted) return;
      this.#failure.note(error, { url: archive.store.url });
      this.#nextRoundMs = clock.monotonicMs() + this.#retryMs;
      // Two primaries of one epoch must neither mix their logs nor remove each other's objects.
      if (isShiplogError(error, 'history-diverged')) this.abort();
    }
  }

  #startRetention(): void {
    if (this.#isRetentionStarted) return;
    this.#isRetentionStarted = true;
    void this.#retention.run(this.#term.signal);
  }

  #startSnapshotIfDue(): void {
    const isStoreDown = this.#failure.reason !== undefined && !this.#log.isBlocked;
    if (!this.isRunning || this.#survey.isDue || isStoreDown) return;
    this.#snapshots.startIfDue(this.#retention.needsSnapshot || this.#audit.needsSnapshot);
  }

  #formatTime(clusterMs: number | undefined): string | null {
    if (clusterMs === undefined) return null;
    return new Date(toTimeOfDay(this.#term.source.corrections(), clusterMs)).toISOString();
  }
}
