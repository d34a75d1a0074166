/** Runs an archiver for each epoch in which this node is the primary, and keeps the log that it still needs. */
import { loadCatalog } from '../archive/load-catalog.ts';
import { Archiver } from '../archive/upload/archiver.ts';
import { furthestPointOf } from '../archive/upload/find-resume-point.ts';
import { unreachable } from '../base/errors.ts';
import { LIMITS } from '../base/limits.ts';
import type { LogRetainer } from '../cluster/replication/log-retainer.ts';
import type { HeartbeatFrame } from '../cluster/replication/stream-protocol.ts';
import { type RoleState, commitsWrites } from '../cluster/role-machine.ts';
import type { ArchiveAnnouncement, ArchiveStatus } from '../protocol/archive-document.ts';
import type { Check } from '../protocol/check-document.ts';
import type { TaskStatus } from '../protocol/status-document.ts';
import { ArchiveStandby, type ArchiveStandbyOptions } from './archive-standby.ts';

export interface ArchivingOptions extends ArchiveStandbyOptions {
  /** Returns true on a replica that has heard from a primary which part of the log it has to keep. */
  readonly isToldWhatToKeep: () => boolean;
}

export class Archiving implements LogRetainer {
  readonly #options: ArchivingOptions;
  readonly #standby: ArchiveStandby;
  /** The archiver of this node's latest epoch as the primary. It may have ended. */
  #archiver: Archiver | undefined;
  #isClosed = false;
  #isPrimary = false;
  /** Set once the node stops: when its last upload has to end. */
  #uploadEndMs: number | undefined;

  constructor(options: ArchivingOptions) {
    this.#options = options;
    this.#standby = new ArchiveStandby(options);
  }

  /**
   * A primary announces this LSN in its heartbeats, so that its successor has the same log. A node that does
   * not know yet what the archive has keeps everything. The caps on the log's size apply in any case.
   */
  get neededAfterLsn(): number | null {
    const { source, isToldWhatToKeep } = this.#options;
    if (this.#archiver?.isRunning === true) return this.#archiver.neededAfterLsn;
    return isToldWhatToKeep() ? null : source.wal.start.lsn;
  }

  get isContested(): boolean {
    return this.#archiver?.isContested ?? false;
  }

  get tasks(): readonly TaskStatus[] {
    return this.#archiver?.tasks ?? [];
  }

  status(): ArchiveStatus | null {
    return this.#archiver?.status() ?? null;
  }

  checks(): readonly Check[] {
    const archiver = this.#isPrimary ? this.#archiver : undefined;
    return [this.#standby.check(), ...(archiver?.checks() ?? [])];
  }

  announcement(): ArchiveAnnouncement {
    if (this.#archiver?.isRunning === true) return this.#archiver.announcement();
    const { url, encryption } = this.#options.archive.store;
    return { url, ...(encryption && { keyIds: [] }) };
  }

  noteHeartbeat(heartbeat: HeartbeatFrame): void {
    if (heartbeat.path.length > 0) this.#standby.noteHeartbeat(heartbeat);
  }

  /** A node that begins with a snapshot lacks the log before it, and could not archive that after a failover. */
  noteSnapshotServed(): void {
    this.#archiver?.requestRound();
  }

  /**
   * Lists the archive, and returns true if it reaches beyond this node's log. Other writes at an LSN that the
   * log has reached are no sign of a rollback: they come from a clone.
   */
  async isAhead(signal: AbortSignal): Promise<boolean> {
    const { archive, source } = this.#options;
    const { store } = archive;
    const { history } = source.wal;
    const epoch = history.current!;
    const catalog = await loadCatalog(store, source.clusterId, {
      signal,
      history,
      clock: source.environment.clock,
    });
    if (catalog.objects.some((object) => object.epoch.number > epoch.number)) return true;
    return (furthestPointOf(catalog, epoch)?.lsn ?? 0) > source.wal.end.lsn;
  }

  /** Starts or ends the archiver. Nothing here delays the change of role. */
  noteRole(state: RoleState): void {
    this.#isPrimary = commitsWrites(state);
    switch (state) {
      case 'primary':
        return this.#beginTerm();
      case 'handed-over':
        // The successor may have joined so recently that its log does not reach back to the archive's end.
        return void this.#archiver?.finish();
      case 'fenced':
      case 'diverged':
      case 'bootstrapping':
      case 'failed':
        return this.#archiver?.abort();
      case 'stopping':
        this.#uploadEndMs ??= this.#options.source.environment.clock.monotonicMs() + LIMITS.lastUploadMs;
        return;
      case 'starting':
      case 'proving':
      case 'handing-over':
      case 'following':
      case 'promised':
        return;
      default:
        return unreachable(state);
    }
  }

  #beginTerm(): void {
    const { archive, source } = this.#options;
    const epoch = source.wal.history.current!;
    if (this.#isClosed || this.#archiver?.epoch.id === epoch.id) return;
    this.#archiver?.abort();
    this.#archiver = new Archiver({
      archive,
      source,
      epoch,
      onArchiving: () => this.#standby.noteArchiving(),
      admitUploads: () => this.#standby.keys.admitUploads(),
    });
  }

  /** Lets a running archiver make its last upload. Resolves when it no longer reads the log. */
  async close(): Promise<void> {
    this.#isClosed = true;
    await Promise.all([this.#standby.close(), this.#archiver?.finish(this.#uploadEndMs)]);
  }
}
