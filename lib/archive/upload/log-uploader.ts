/** Uploads the log in order, one object at a time. */
import { KIB } from '../../base/limits.ts';
import { compressAtOnce } from '../format/compression.ts';
import { CONTENT_BYTES_TARGET } from '../format/envelope.ts';
import type { EncodedObject } from '../format/object-names.ts';
import type { ArchiveTerm } from './archive-term.ts';
import { LogReader } from './log-reader.ts';

const OBJECT_BYTES_MIN = 4 * KIB;
/** After this many refusals in a row, the archiver gives a piece of log up in favour of a snapshot. */
const REFUSAL_COUNT_MAX = 12;

export class LogUploader {
  readonly #term: ArchiveTerm;
  readonly #reader: LogReader;
  /** Each refusal halves this size. A smaller object has another name, and passes a slow or limited link. */
  #objectBytes = CONTENT_BYTES_TARGET;
  /** How often in a row the store has failed to take the next object, although it took another one. */
  #refusalCount = 0;

  constructor(term: ArchiveTerm) {
    this.#term = term;
    this.#reader = new LogReader(term.source);
  }

  get refusalCount(): number {
    return this.#refusalCount;
  }

  /** True if the store works, but does not take the next piece of the log. */
  get isBlocked(): boolean {
    return this.#refusalCount >= REFUSAL_COUNT_MAX;
  }

  /** True if enough log for a full object waits, so that the upload should not wait for its interval. */
  get hasFullObject(): boolean {
    const { source, progress } = this.#term;
    const { run } = progress;
    return run !== undefined && source.wal.bytesAfter(run.uploadedLsn) >= CONTENT_BYTES_TARGET;
  }

  /**
   * Uploads the log that may be archived at the time of the call.
   * @returns true if there was any.
   */
  async upload(): Promise<boolean> {
    const { progress } = this.#term;
    const throughLsn = this.#term.uploadableLsn();
    let hasUploaded = false;
    this.#endRunIfLogIsGone();
    while (progress.run !== undefined && progress.run.uploadedLsn < throughLsn) {
      if (!(await this.#uploadObject(progress.run.uploadedLsn, throughLsn))) break;
      hasUploaded = true;
      this.#endRunIfLogIsGone();
    }
    return hasUploaded;
  }

  /** Accepts a gap if the node has removed log that the archive lacks, or has found it damaged. */
  #endRunIfLogIsGone(): void {
    const { source, progress } = this.#term;
    if (progress.run === undefined || progress.run.uploadedLsn >= source.wal.start.lsn) return;
    this.#reportGap('this node no longer has the log that the archive lacks');
    progress.endRun();
  }

  /** Leaves the log through `lsn` out of the archive. The caller has uploaded a snapshot of that LSN. */
  skipTo(lsn: number): void {
    this.#reportGap('the store keeps refusing a piece of the log');
    this.#refusalCount = 0;
    this.#term.progress.beginRun(lsn);
  }

  #reportGap(reason: string): void {
    const { source, archive, progress } = this.#term;
    source.logger.error('the archive gets a gap, and goes on from a new snapshot', {
      url: archive.store.url,
      afterLsn: progress.run?.uploadedLsn,
      reason,
    });
  }

  /** Returns false if no whole frame ends within the range. */
  async #uploadObject(afterLsn: number, throughLsn: number): Promise<boolean> {
    const { progress, signal } = this.#term;
    signal.throwIfAborted();
    const encoder = await this.#reader.read({ afterLsn, throughLsn, sizeBytes: this.#objectBytes }, signal);
    if (encoder === undefined) return false;
    const { compress = compressAtOnce } = this.#term.archive;
    const object = encoder.finish(await compress(encoder.content));
    await this.#put(object);
    progress.noteLog(afterLsn, object.lastLsn, encoder.replayBytes);
    return true;
  }

  async #put(object: EncodedObject): Promise<void> {
    try {
      await this.#term.put(object);
    } catch (error) {
      const isStoreUp = await this.#term.putEpoch().then(
        () => true,
        () => false,
      );
      this.#refusalCount = isStoreUp ? this.#refusalCount + 1 : 0;
      if (isStoreUp) this.#objectBytes = Math.max(OBJECT_BYTES_MIN, this.#objectBytes / 2);
      throw error;
    }
    this.#refusalCount = 0;
    this.#objectBytes = Math.min(CONTENT_BYTES_TARGET, this.#objectBytes * 2);
  }
}
