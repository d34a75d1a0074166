/**
 * Tracks how far the archive has come. The archiver works on one run of log without a hole:
 *
 *   earlier spans      gap      fromLsn        base         uploadedLsn      end of the node's log
 *   ━━━━━━━━━━━━━┥ · · · · · · ┝━━━━━━━━━━━━━━━S━━━━━━━━━━━━━━┥ · · · · · · · ┥
 *
 * A run can be restored once it has a snapshot. Its latest one is the base.
 */
import { ReplayBacklog } from '../../storage/table/write/replay-backlog.ts';
import type { Catalog, Span } from '../catalog.ts';
import type { SnapshotRef } from '../format/object-names.ts';

export interface LogRun {
  /** The archive has the log after this LSN, through `uploadedLsn`. */
  readonly fromLsn: number;
  readonly uploadedLsn: number;
  readonly base: SnapshotRef | undefined;
}

export class ArchiveProgress {
  /** These two count the log after the base: what this archiver has uploaded, and what it found there. */
  #uploaded = new ReplayBacklog();
  #inheritedBytes = 0;
  #run: LogRun | undefined;
  #catalog: Catalog | undefined;
  #restorableLsn: number | undefined;
  /** The time of the run's first snapshot, if this archiver has stored it. */
  #firstSnapshotMs: number | undefined;
  /** Counts the runs that got their first snapshot and ended after the catalog was listed. */
  #unlistedSpanCount = 0;

  /** The current run, or undefined if the archived log can't be continued. */
  get run(): LogRun | undefined {
    return this.#run;
  }

  /** The latest listing of the archive. It may lack recent uploads. */
  get catalog(): Catalog | undefined {
    return this.#catalog;
  }

  /** The bytes that a restore replays after the base, as `replayBytesOf` counts them. */
  get replayBytes(): number {
    return this.#inheritedBytes + this.#uploaded.bytes;
  }

  get restorableLsn(): number | undefined {
    return this.#restorableLsn;
  }

  /** The earliest time from which the archive has no gap. */
  get restorableSinceMs(): number | undefined {
    const run = this.#run;
    if (run?.base === undefined) return undefined;
    return this.#listedSpanOf(run)?.fromMs ?? this.#firstSnapshotMs;
  }

  /** A gap follows each span that the run does not continue. */
  get gapCount(): number {
    const fromLsn = this.#run?.fromLsn ?? Infinity;
    const listed = this.#catalog?.spans.filter(({ throughLsn }) => throughLsn < fromLsn) ?? [];
    return listed.length + this.#unlistedSpanCount;
  }

  resume(catalog: Catalog, run: LogRun | undefined): void {
    this.noteCatalog(catalog);
    this.#run = run;
    this.#restorableLsn = catalog.spans.at(-1)?.throughLsn;
    this.#firstSnapshotMs = undefined;
    this.#uploaded = new ReplayBacklog();
    this.#inheritedBytes = 0;
  }

  /** Records how much log a resumed run had. It has no effect if there is another base by now. */
  noteInherited({ base }: LogRun, replayBytes: number): void {
    if (this.#run?.base === base) this.#inheritedBytes = replayBytes;
  }

  noteCatalog(catalog: Catalog): void {
    this.#catalog = catalog;
    this.#unlistedSpanCount = 0;
  }

  beginRun(lsn: number): void {
    this.endRun();
    this.#run = { fromLsn: lsn, uploadedLsn: lsn, base: undefined };
  }

  endRun(): void {
    const run = this.#run;
    if (run?.base !== undefined && this.#listedSpanOf(run) === undefined) this.#unlistedSpanCount += 1;
    this.#run = undefined;
    this.#firstSnapshotMs = undefined;
  }

  /** Records a stored log object. It has no effect if another run has begun during the upload. */
  noteLog(afterLsn: number, throughLsn: number, replayBytes: number): void {
    if (this.#run?.uploadedLsn !== afterLsn) return;
    this.#run = { ...this.#run, uploadedLsn: throughLsn };
    this.#uploaded.add(throughLsn, replayBytes);
    if (this.#run.base !== undefined) this.#restorableLsn = throughLsn;
  }

  /** Records a stored snapshot. It becomes the base only if it is within the run. */
  noteSnapshot(snapshot: SnapshotRef): void {
    const run = this.#run;
    if (run === undefined || snapshot.lsn < run.fromLsn || snapshot.lsn > run.uploadedLsn) return;
    this.#run = { ...run, base: snapshot };
    this.#restorableLsn = run.uploadedLsn;
    this.#firstSnapshotMs ??= snapshot.wallMs;
    this.#uploaded.forgetThrough(snapshot.lsn);
    this.#inheritedBytes = 0;
  }

  #listedSpanOf(run: LogRun): Span | undefined {
    return this.#catalog?.spans.findLast(({ throughLsn }) => throughLsn >= run.fromLsn);
  }
}
