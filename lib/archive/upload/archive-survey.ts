/**
 * Lists the archive and decides where the archiver goes on. This happens at the start of a term, and again only
 * if the archive seems to have lost objects.
 */
import { ShiplogError, messageOf } from '../../base/errors.ts';
import type { Catalog } from '../catalog.ts';
import { manifestName } from '../format/object-names.ts';
import { loadCatalog } from '../load-catalog.ts';
import { getOrDamage } from '../object-store.ts';
import type { ArchiveTerm } from './archive-term.ts';
import { findResumePoint, hasForeignWrites } from './find-resume-point.ts';
import { MARK_PAUSE_MS_MAX } from './mark-writer.ts';
import { toTimeOfDay } from '../../protocol/clock-correction.ts';
import { replayBytesOf } from '../format/log-object.ts';
import type { LogRun } from './archive-progress.ts';
import type { ArchiveSource } from './archive-source.ts';

/** While it stores objects, the archiver checks after this many intervals that the base still exists. */
const CHECK_INTERVAL_COUNT = 6;

const HOW_TO_GO_ON =
  'If this node is a test, give it another archive. If it is the rightful primary, run "shiplog promote ' +
  '--force" on it. Writes that only the archive has can no longer be restored after that, so restore them first';

export class ArchiveSurvey {
  readonly #term: ArchiveTerm;
  readonly #startedMs: number;
  #isDue = true;
  #isContested = false;
  #checkedMs = 0;

  constructor(term: ArchiveTerm) {
    this.#term = term;
    this.#startedMs = term.source.environment.clock.wallMs();
  }

  /** True while the archiver does not know where to go on, and so must store nothing. */
  get isDue(): boolean {
    return this.#isDue;
  }

  get isContested(): boolean {
    return this.#isContested;
  }

  request(): void {
    this.#isDue = true;
  }

  /**
   * @throws ShiplogError `history-diverged` if this node must not archive in this epoch.
   * @throws ShiplogError `not-ready` if it must not archive yet.
   */
  async run(): Promise<void> {
    const { archive, source, epoch, progress, checker, signal } = this.#term;
    const { store } = archive;
    const { wal, clusterId } = source;
    const { clock } = source.environment;
    const listed = await loadCatalog(store, clusterId, { signal, clock, history: wal.history });
    const catalog = checker.withoutDamage(listed);
    const options = { source, store, epoch, catalog, signal };
    if (await hasForeignWrites({ ...options, catalog: listed })) {
      this.#refuse(`has writes of epoch ${epoch.number} that this node lacks`);
    }
    if (progress.catalog === undefined) this.#watchOriginal(catalog);
    const run = await findResumePoint(options);
    await this.#term.putEpoch();

    progress.resume(catalog, run);
    if (run !== undefined) {
      // The measurement may read much log, so uploads do not wait for it.
      void measureInheritedWork(source, run, signal).then((bytes) => progress.noteInherited(run, bytes));
    }
    this.#isDue = false;
    this.#isContested = catalog.rivalEpochs.length > 0;
    this.#checkedMs = clock.monotonicMs();
    const fields = { url: store.url, afterLsn: progress.restorableLsn };
    if (run?.base === undefined && catalog.spans.length > 0) {
      source.logger.error("this node's log does not continue the archive: it goes on after a gap", fields);
    } else source.logger.info('archiving', fields);
  }

  /**
   * A copy of a primary's data directory has the same cluster id and epoch as its original. So it archives
   * nothing until the original would have stored at least a mark.
   */
  #watchOriginal({ objects, corrections }: Catalog): void {
    const { archive, source, epoch } = this.#term;
    const copiedMs = source.copiedMs();
    if (copiedMs === undefined) return;
    const untilMs = copiedMs + 1.5 * (MARK_PAUSE_MS_MAX + archive.intervalMs);
    const ofEpoch = objects.filter((object) => object.epoch.id === epoch.id);
    if (ofEpoch.length === 0 || this.#startedMs >= untilMs) return;
    if (ofEpoch.some((object) => 'wallMs' in object && toTimeOfDay(corrections, object.wallMs) > copiedMs)) {
      this.#refuse('is in use by the node whose data directory this node has copied');
    }
    if (source.environment.clock.wallMs() >= untilMs) return;
    this.#isContested = true;
    throw new ShiplogError(
      'not-ready',
      `this data directory is a copy. Its original may still use ${archive.store.url}, so this node ` +
        `archives nothing before ${new Date(untilMs).toISOString()}. ${HOW_TO_GO_ON}`,
    );
  }

  #refuse(finding: string): never {
    const { url } = this.#term.archive.store;
    const message = `${url} ${finding}, so this node archives nothing. ${HOW_TO_GO_ON}`;
    this.#isContested = true;
    throw new ShiplogError('history-diverged', message);
  }

  /** Notices an emptied store without listing it. */
  async checkBaseIfDue(): Promise<void> {
    const { archive, source, progress, signal } = this.#term;
    const base = progress.run?.base;
    const nowMs = source.environment.clock.monotonicMs();
    if (base === undefined || nowMs - this.#checkedMs < CHECK_INTERVAL_COUNT * archive.intervalMs) return;
    const manifest = await getOrDamage(archive.store, manifestName(source.clusterId, base), signal);
    this.#checkedMs = nowMs;
    if (!Buffer.isBuffer(manifest)) this.#isDue = true;
  }

  /**
   * Takes a catalog that retention has loaded. Its listing may have missed the latest uploads, so a doubt only
   * leads to a survey.
   */
  noteCatalog(catalog: Catalog): void {
    const { source, epoch, progress } = this.#term;
    const latest = catalog.history.current ?? epoch;
    this.#isContested = catalog.rivalEpochs.length > 0 || latest.id !== epoch.id;
    // Retention reports another primary's line itself. That line says nothing about this node's uploads.
    if (latest.id !== epoch.id) return;
    const endOf = (each: Catalog | undefined): number => each?.spans.at(-1)?.throughLsn ?? 0;
    const hasShrunk = endOf(catalog) < endOf(progress.catalog);
    const hasOpenGap = catalog.gaps.at(-1)?.beforeLsn === null && progress.run?.base !== undefined;
    const isAhead = endOf(catalog) > source.wal.end.lsn;
    if (hasShrunk || hasOpenGap || isAhead) this.#isDue = true;
    progress.noteCatalog(catalog);
  }
}

/**
 * Returns the bytes that a restore of an earlier archiver's run replays. Compression hides them in the archive, so
 * the node's own log has to tell. A little log can renew any number of bytes, so the result is Infinity if this node
 * can't read all renewals. Never rejects.
 */
async function measureInheritedWork(
  source: Pick<ArchiveSource, 'wal' | 'logger'>,
  { base, uploadedLsn }: LogRun,
  signal: AbortSignal,
): Promise<number> {
  const { wal, logger } = source;
  if (base === undefined || base.lsn === uploadedLsn) return 0;
  if (base.lsn < wal.start.lsn) return Infinity;
  let bytes = 0;
  try {
    for await (const batch of wal.readBatches(base.lsn)) {
      if (signal.aborted || batch.firstLsn > uploadedLsn) break;
      bytes += replayBytesOf(batch);
    }
    return bytes;
  } catch (error) {
    logger.info("can not measure the log after the archive's last snapshot", { reason: messageOf(error) });
    return Infinity;
  }
}
