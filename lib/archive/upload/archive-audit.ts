/**
 * Tries again and again whether the archive can still restore what the archiver has stored. An audit lists the
 * archive and reads a few objects back. If the latest snapshot or the log after it is unusable, the audit asks
 * for a new snapshot, and its check fails until that one has passed an audit.
 */
import { backoffMs } from '../../env/time/backoff.ts';
import type { Check } from '../../protocol/check-document.ts';
import type { Catalog } from '../catalog.ts';
import { ReadBack } from '../checks/read-back.ts';
import { RepeatedProbe, type ProbeResult, probePeriodMs } from '../checks/repeated-probe.ts';
import { missingObject } from '../format/object-errors.ts';
import { manifestName, snapshotFolder } from '../format/object-names.ts';
import { loadCatalog, turnIfLarge } from '../load-catalog.ts';
import type { LogRun } from './archive-progress.ts';
import type { ArchiveSurvey } from './archive-survey.ts';
import type { ArchiveTerm } from './archive-term.ts';

/** A long listing takes many requests, so the pause has one period for each this many objects. */
const OBJECTS_PER_PERIOD = 2_000;
const PERIOD_COUNT_MAX = 6;
/** While there is a gap or a loss, the pause doubles from this time on. */
const UNSETTLED_PAUSE_MS_MIN = 1_000;

const REMEDY =
  'the primary takes a new snapshot by itself; find what removes or changes objects of the archive, ' +
  'such as a lifecycle rule';

export class ArchiveAudit {
  readonly #term: ArchiveTerm;
  readonly #survey: Pick<ArchiveSurvey, 'request'>;
  readonly #repeatedProbe: RepeatedProbe;
  readonly #readBack: ReadBack;
  #loss: string | undefined;
  #needsSnapshot = false;
  /** How many audits in a row have found a loss. */
  #lossCount = 0;
  /** How many audits in a row have found a gap. */
  #gappedCount = 0;

  constructor(term: ArchiveTerm, survey: Pick<ArchiveSurvey, 'request'>) {
    const { archive, source, checker, signal } = term;
    this.#term = term;
    this.#survey = survey;
    this.#repeatedProbe = new RepeatedProbe({
      name: 'archive-restore',
      clock: source.environment.clock,
      logger: source.logger,
      pauseMsMax: PERIOD_COUNT_MAX * probePeriodMs(archive.intervalMs),
      signal,
    });
    this.#readBack = new ReadBack(checker);
  }

  /** What the latest audit has found missing or unusable. */
  get loss(): string | undefined {
    return this.#loss;
  }

  get needsSnapshot(): boolean {
    return this.#needsSnapshot;
  }

  check(): Check {
    const check = this.#repeatedProbe.check();
    if (this.#loss !== undefined) return { ...check, verdict: 'failed', cause: this.#loss, remedy: REMEDY };
    const { catalog, run } = this.#term.progress;
    if (catalog === undefined || run?.base !== undefined) return check;
    return { ...check, verdict: 'unknown', cause: 'the archive waits for a snapshot', remedy: null };
  }

  noteSnapshot(): void {
    this.#needsSnapshot = false;
  }

  noteDownload(): void {
    this.#readBack.spendCredit();
  }

  startIfDue(): void {
    if (this.#needsSnapshot || this.#term.progress.run?.base === undefined) return;
    this.#repeatedProbe.startIfDue(() => this.#run());
  }

  async #run(): Promise<ProbeResult | undefined> {
    const { archive, source, progress, checker, signal } = this.#term;
    let listing = await this.#list();
    if (this.#loss !== undefined) await checker.forgetMended(listing.catalog, signal);
    await this.#readBack.run(checker.withoutDamage(listing.catalog), signal);
    // A listing is not atomic. Beside retention, it may miss both a joined object and its pieces.
    if (this.#lossIn(listing) !== undefined) listing = await this.#list();
    // `ArchiveSurvey` or a new snapshot may have replaced the base snapshot meanwhile, and
    // retention may have deleted the old one.
    if (listing.run?.base !== progress.run?.base) return undefined;
    this.#loss = this.#lossIn(listing);

    if (this.#loss !== undefined) {
      const fields = { url: archive.store.url, reason: this.#loss };
      source.logger.error('the archive has lost an object, and gets a new snapshot', fields);
      this.#needsSnapshot = true;
      this.#readBack.renewCredit();
      // After it lists the archive, the archiver uploads lost log again if the node still has it.
      this.#survey.request();
    } else {
      progress.noteCatalog(checker.withoutDamage(listing.catalog));
    }
    this.#lossCount = this.#loss === undefined ? 0 : this.#lossCount + 1;
    this.#gappedCount = progress.gapCount === 0 ? 0 : this.#gappedCount + 1;
    return { pauseMs: this.#pauseMs(listing.catalog) };
  }

  async #list(): Promise<Listing> {
    const { archive, source, progress, signal } = this.#term;
    const { clock } = source.environment;
    const { run } = progress;
    const options = { signal, clock, history: source.wal.history, manifests: progress.catalog?.manifests };
    const catalog = await loadCatalog(archive.store, source.clusterId, options);
    await turnIfLarge(clock, catalog.objects);
    return { run, catalog };
  }

  #lossIn({ run, catalog }: Listing): string | undefined {
    const { checker } = this.#term;
    if (run?.base === undefined) return undefined;
    const { clusterId, spans, problems, log } = checker.withoutDamage(catalog);
    const baseName = manifestName(clusterId, run.base);
    const span = spans.find(({ snapshots }) => snapshots.some(({ name }) => name === baseName));
    if (span === undefined) {
      const folder = snapshotFolder(clusterId, run.base);
      return (problems.find(({ name }) => name.startsWith(folder)) ?? missingObject(baseName)).message;
    }
    if (span.throughLsn >= run.uploadedLsn) return undefined;
    const damage = log.length < catalog.log.length ? `: ${checker.latestDamage}` : '';
    return `the archive has lost the log after LSN ${span.throughLsn}${damage}`;
  }

  #pauseMs({ objects }: Catalog): number {
    const periodMs = probePeriodMs(this.#term.archive.intervalMs);
    const doubledMs = (count: number, maxMs: number): number =>
      backoffMs({ firstMs: UNSETTLED_PAUSE_MS_MIN, maxMs }, count - 1);
    // A store that spoils every snapshot must not get one after the other.
    if (this.#lossCount > 0) return doubledMs(this.#lossCount, PERIOD_COUNT_MAX * periodMs);
    const usualMs =
      periodMs * Math.min(1 + Math.floor(objects.length / OBJECTS_PER_PERIOD), PERIOD_COUNT_MAX);
    // Another node may close a new gap at any moment.
    return this.#gappedCount > 0 ? doubledMs(this.#gappedCount, usualMs) : usualMs;
  }
}

interface Listing {
  /** What the archiver had stored before the listing began. */
  readonly run: LogRun | undefined;
  readonly catalog: Catalog;
}
