/**
 * What a node does for the archive whether or not it is the primary:
 * - It tries the store, so that a wrong key or a missing mount shows before a failover.
 * - It remembers that the archive has this cluster's history, so that it never begins anew in a bare mount point.
 * - As a replica, it fills the gaps for which it has the log.
 */
import type { ArchiveOptions } from '../archive/archive-options.ts';
import { probeStore } from '../archive/checks/probe-store.ts';
import { RepeatedProbe, type ProbeResult, probePeriodMs } from '../archive/checks/repeated-probe.ts';
import { clusterFolder, epochName, parseObject } from '../archive/format/object-names.ts';
import { getOrDamage } from '../archive/object-store.ts';
import type { ArchiveSource } from '../archive/upload/archive-source.ts';
import { fillGaps } from '../archive/upload/fill-gaps.ts';
import type { HeartbeatFrame } from '../cluster/replication/stream-protocol.ts';
import { LogOnce } from '../env/observe/log-once.ts';
import type { ArchiveAnnouncement } from '../protocol/archive-document.ts';
import { type Check, triedCheck } from '../protocol/check-document.ts';
import { ArchiveKeyGuard, type ArchiveKeyGuardOptions } from './archive-key-guard.ts';

const CHECK_NAME = 'archive-access';
const SAME_ARCHIVE = 'give every node the same archive; a directory has to be shared among their machines';
const FILL_RETRY_MS = 10_000;

export interface ArchiveStandbyOptions extends Omit<ArchiveKeyGuardOptions, 'store' | 'place'> {
  readonly archive: ArchiveOptions;
  readonly source: ArchiveSource;
  /**
   * Returns true while the arbiter has yet to store its record under the archive's own name. That record may
   * hide the archive from listings, so an earlier probe would prove nothing.
   */
  readonly awaitsRecord: () => boolean;
}

/** Returns the check of a replica that has no archive, although its primary has one. */
export function missingArchiveCheck({ url }: ArchiveAnnouncement): Check {
  const cause = `the primary archives to ${url}, but this node has no archive: a failover would end the backup`;
  return triedCheck(CHECK_NAME, { cause, remedy: SAME_ARCHIVE });
}

export class ArchiveStandby {
  readonly keys: ArchiveKeyGuard;
  readonly #options: ArchiveStandbyOptions;
  readonly #closing = new AbortController();
  readonly #repeatedProbe: RepeatedProbe;
  readonly #fillFailure: LogOnce;
  /** The value of `Identity.archivedIn` that stands for this cluster in this archive. */
  readonly #place: string;
  #primaryUrl: string | undefined;
  #filling: Promise<void> | undefined;
  #filledBeforeLsn: number | undefined;
  #nextFillMs = 0;

  constructor(options: ArchiveStandbyOptions) {
    const { archive, source, directory } = options;
    this.#options = options;
    this.#repeatedProbe = new RepeatedProbe({
      name: CHECK_NAME,
      clock: source.environment.clock,
      logger: source.logger,
      pauseMsMax: probePeriodMs(archive.intervalMs),
      signal: this.#closing.signal,
    });
    this.#fillFailure = new LogOnce(source.logger, 'can not close a gap in the archive; trying again');
    this.#place = `${source.clusterId} ${archive.store.url}`;
    this.keys = new ArchiveKeyGuard({ ...options, store: archive.store, place: this.#place });
    if (directory.identity.archivedIn === this.#place) this.#remember();
  }

  check(): Check {
    return this.keys.failure ? triedCheck(CHECK_NAME, this.keys.failure) : this.#repeatedProbe.check();
  }

  /** Call it repeatedly while this node is a primary that stores objects in the archive. */
  noteArchiving(): void {
    this.#remember();
    if (!this.#options.awaitsRecord()) this.#repeatedProbe.startIfDue(() => this.#probe());
  }

  /** Call it for each heartbeat of the primary that this node follows. */
  noteHeartbeat({ epoch, archive: announced }: HeartbeatFrame): void {
    const { archive, source } = this.#options;
    if (this.#closing.signal.aborted || epoch.id !== source.wal.history.current?.id) return;
    void this.keys.compareWith(announced);
    if (this.keys.failure !== undefined) return this.#repeatedProbe.hurry();
    // A primary without an archive announces nothing, but it may have stored the object of its epoch.
    const name = announced === undefined ? epochName(source.clusterId, epoch) : announced.storedName;
    if (name === undefined || parseObject({ name, sizeBytes: 0 })?.clusterId !== source.clusterId) return;
    if (announced?.url === archive.store.url) this.#remember();
    if (announced?.url !== this.#primaryUrl) this.#repeatedProbe.hurry();
    this.#primaryUrl = announced?.url;
    this.#repeatedProbe.startIfDue(() => this.#probeIfShared(name));
    // While encryption is being turned on, a primary without a key could not read this node's objects.
    const writesAlike = (announced?.keyIds === undefined) === (archive.store.encryption === undefined);
    if (announced?.gapBeforeLsn !== undefined && writesAlike) this.#fillIfDue(announced.gapBeforeLsn);
  }

  /** Resolves when the node's log is no longer read. */
  async close(): Promise<void> {
    this.#closing.abort(new Error('this node closes its log'));
    await this.#filling;
  }

  #remember(): void {
    const { archive, source, directory, saveArchivedIn } = this.#options;
    const { store } = archive;
    const { archivedIn, archiveRootMark } = directory.identity;
    const isKnown = archivedIn === this.#place;
    store.requireFolder?.(clusterFolder(source.clusterId), isKnown ? archiveRootMark : undefined);
    if (isKnown && archiveRootMark === store.rootMark) return;
    saveArchivedIn({ archivedIn: this.#place, archiveRootMark: store.rootMark });
  }

  /** URLs prove nothing: two may lead to one store, and one path may lead to a disk on each machine. */
  async #probeIfShared(storedName: string): Promise<ProbeResult> {
    const { store } = this.#options.archive;
    const { signal } = this.#closing;
    if ((await getOrDamage(store, storedName, signal)) === null) {
      const cause =
        this.#primaryUrl === undefined
          ? `the primary stores nothing in this node's archive ${store.url}`
          : `this node's archive ${store.url} lacks what the primary has stored in ${this.#primaryUrl}`;
      return { failure: { cause, remedy: SAME_ARCHIVE }, pauseMs: 0 };
    }
    signal.throwIfAborted();
    this.#remember();
    return await this.#probe();
  }

  async #probe(): Promise<ProbeResult> {
    const { archive, source, directory } = this.#options;
    const failure = await probeStore({
      store: archive.store,
      clusterId: source.clusterId,
      nodeId: directory.identity.nodeId,
      nowMs: source.nowMs(),
      signal: this.#closing.signal,
    });
    return { failure, pauseMs: probePeriodMs(archive.intervalMs) };
  }

  #fillIfDue(beforeLsn: number): void {
    const { wal, environment } = this.#options.source;
    if (this.#filling !== undefined || beforeLsn === this.#filledBeforeLsn || beforeLsn > wal.end.lsn) return;
    if (environment.clock.monotonicMs() < this.#nextFillMs || this.check().verdict !== 'ok') return;
    this.#nextFillMs = environment.clock.monotonicMs() + FILL_RETRY_MS;
    this.#filling = this.#fill(beforeLsn);
  }

  async #fill(beforeLsn: number): Promise<void> {
    const { archive, source } = this.#options;
    const { signal } = this.#closing;
    try {
      await fillGaps(source, archive, signal);
      this.#filledBeforeLsn = beforeLsn;
      this.#fillFailure.end();
    } catch (error) {
      if (!signal.aborted) this.#fillFailure.note(error);
    }
    this.#filling = undefined;
  }
}
