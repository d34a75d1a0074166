/**
 * Downloads a new table and log (a "generation") for a replica. The table comes from a snapshot, and the log
 * from the replication stream:
 *
 *   snapshot ══▶ generation/store.sqlite
 *   stream   ══▶ generation/wal, from the snapshot's position on, while the snapshot downloads
 *
 * A file named CURRENT records which generation is in use. The old data stays on disk until the new
 * generation is complete and CURRENT points to it.
 */
import { EpochHistory, type EpochRef, type LogPoint } from '../../protocol/epoch-history.ts';
import { ShiplogError, isFailedAssertion, isShiplogError, messageOf } from '../../base/errors.ts';
import { formatPosition } from '../../protocol/position.ts';
import { backoffMs } from '../../env/time/backoff.ts';
import { sleep } from '../../env/time/clock.ts';
import { LogOnce } from '../../env/observe/log-once.ts';
import { Component } from '../component.ts';
import { WRITE_LEVEL_HEADERS } from '../membership/stated-level.ts';
import { ACCEPTS_STALE } from '../../protocol/read-level.ts';
import { SnapshotDownload } from '../../storage/snapshot/snapshot-download.ts';
import { TABLE_FORMAT_HEADERS, type SnapshotDescription } from '../../storage/snapshot/snapshot-headers.ts';
import type { Current, Generation } from '../../storage/directory/data-directory.ts';
import type { TaskStatus } from '../../protocol/status-document.ts';
import type { NodeState } from '../node-state.ts';
import { type SnapshotFailure, snapshotFailureOf } from './snapshot-failure.ts';
import { StoredStream } from './stored-stream.ts';

interface BootstrapDependencies extends NodeState {
  /** Describes the node's existing data, if any. A snapshot that lacks this data is refused. */
  readonly own: OwnData | undefined;
}

/** Describes the data that a node had before it closed its storage engine to download a snapshot. */
export interface OwnData {
  readonly clusterId: string;
  readonly history: EpochHistory;
  readonly end: LogPoint;
  /**
   * The LSN up to which the snapshot must contain this node's log. It is set in two cases:
   * - The log conflicts with the primary's log after this LSN. The conflicting operations have been saved to
   *   a file for the operator.
   * - Only the table is damaged. This LSN is then the end of the log.
   *
   * In any other case, the value is null, and the snapshot must contain this node's whole log.
   */
  readonly salvagedAfterLsn: number | null;
  /** If true, the old database and log stay on disk for the operator after the snapshot is installed. */
  readonly isKept: boolean;
  /**
   * True if the node can go on with this data. It does so if the upstream's table is damaged, because it may have
   * the only good copy of the upstream's damaged rows.
   */
  readonly isUsable?: boolean;
}

/** Each snapshot that was downloaded in vain doubles the pause. */
const BACKOFF = { firstMs: 1_000, maxMs: 5 * 60_000 };

export class Bootstrap extends Component<BootstrapDependencies> {
  readonly #stopping = new AbortController();
  #download: SnapshotDownload | undefined;
  #stored: StoredStream | undefined;
  #running: Promise<unknown> = Promise.resolve();
  #failure: SnapshotFailure | undefined;
  #downloadCount = 0;
  readonly #failureLog = new LogOnce(this.shared.logger, 'can not fetch a snapshot; trying again');

  get tasks(): readonly TaskStatus[] {
    const progress = this.#download?.progress;
    return [
      progress === undefined
        ? { name: 'bootstrap', doneBytes: 0, totalBytes: null, bytesPerS: 0, etaS: null }
        : { name: 'bootstrap', ...progress },
    ];
  }

  /** Returns why the snapshot download is currently failing, if it is. */
  get failure(): SnapshotFailure | undefined {
    return this.#failure;
  }

  /**
   * Downloads a new table and log (a "generation"), and retries until that succeeds. Resolves with undefined
   * if `stop` is called first.
   * @throws ShiplogError `other-cluster` or `history-diverged`. Retrying would not fix these.
   * @throws ShiplogError `row-damaged`: see `OwnData.isUsable`.
   */
  run(): Promise<Current | undefined> {
    const running = this.#tryUntilDone();
    this.#running = running.catch(() => {});
    return running;
  }

  async #tryUntilDone(): Promise<Current | undefined> {
    const { environment, clock } = this.shared;
    while (!this.#stopping.signal.aborted) {
      const countBefore = this.#downloadCount;
      try {
        return await this.#attempt();
      } catch (error) {
        if (this.#stopping.signal.aborted) return undefined;
        if (isFailedAssertion(error) || this.#goesBackAfter(error)) throw error;
        if (isShiplogError(error, 'other-cluster') || isShiplogError(error, 'history-diverged')) throw error;
        // Record the failure, unless it is a timeout. Before a download times out, it has already reported
        // why each of its attempts failed, and that reason is more useful.
        if (!isShiplogError(error, 'timeout')) this.#noteFailure(messageOf(error), error);
        const doublings = this.#downloadCount > countBefore ? countBefore : 0;
        const pauseMs = backoffMs(BACKOFF, doublings, environment.random);
        await sleep(clock, pauseMs, this.#stopping.signal).catch(() => {});
      }
    }
    return undefined;
  }

  #goesBackAfter(error: unknown): boolean {
    return this.shared.own?.isUsable === true && isShiplogError(error, 'row-damaged');
  }

  #noteFailure(reason: string | undefined, cause: unknown): void {
    this.#failure = reason === undefined ? undefined : snapshotFailureOf(reason, cause);
    if (reason !== undefined) this.#failureLog.note(reason, { upstream: this.shared.upstreamAddress.url! });
  }

  async #attempt(): Promise<Current> {
    const { node, environment, logger, directory } = this.shared;
    const upstreamUrl = this.shared.upstreamAddress.url!;
    const generation = await directory.newGeneration();
    const attempt = new AbortController();
    const signal = AbortSignal.any([attempt.signal, this.#stopping.signal]);
    const { own } = this.shared;
    this.#download = new SnapshotDownload({
      baseUrl: upstreamUrl,
      // The log brings what the snapshot lacks.
      headers: { ...WRITE_LEVEL_HEADERS, ...TABLE_FORMAT_HEADERS, ...ACCEPTS_STALE },
      // Ask for a snapshot that reaches at least `salvagedAfterLsn`, the LSN up to which this node must keep
      // its operations. Installing an older snapshot would lose some of them.
      ...(own?.salvagedAfterLsn != null && {
        min: formatPosition(own.history.positionOf(own.salvagedAfterLsn)),
      }),
      path: generation.databasePath,
      ...environment,
      logger,
      signal,
      onStalled: (reason, refusal) => {
        this.#noteFailure(reason, refusal);
        if (this.#goesBackAfter(refusal)) attempt.abort(refusal);
      },
      onBegin: async (description) => {
        this.#refuseOtherCluster(description.clusterId, upstreamUrl);
        this.#refuseOlder(description, description.epoch, upstreamUrl);
        await this.#stored?.end();
        this.#stored = await this.#storeStream(upstreamUrl, generation, description, attempt);
      },
    });
    const verifier = node.stores.newVerifier();
    try {
      const description = await this.#download.run();
      this.#downloadCount += 1;
      logger.info('the snapshot is complete', { lsn: description.lsn, bytes: description.sizeBytes });
      const applied = await verifier.verify(generation.databasePath, description);
      this.#refuseForeign(applied, upstreamUrl);
      await this.#stored?.end();
      this.#stored = undefined;
      // Discard the snapshot if the parallel download of the log has failed. Without that log, this node
      // would need another snapshot right after installing this one.
      attempt.signal.throwIfAborted();
      return {
        generation,
        clusterId: applied.clusterId,
        base: { lsn: applied.lsn, chain: applied.chain },
        history: applied.history,
        kept: this.#kept(),
      };
    } catch (error) {
      await this.#stored?.end();
      this.#stored = undefined;
      if (isShiplogError(error, 'position-lost')) {
        throw new ShiplogError(
          'history-diverged',
          `${upstreamUrl} lacks what this node holds: ${error.message}`,
          { cause: error },
        );
      }
      throw attempt.signal.aborted ? attempt.signal.reason : error;
    } finally {
      await verifier.close();
    }
  }

  /** Starts to receive the log after the snapshot. A failure of that stream aborts `attempt`. */
  async #storeStream(
    upstreamUrl: string,
    generation: Generation,
    { clusterId, lsn, chain, epoch }: SnapshotDescription,
    attempt: AbortController,
  ): Promise<StoredStream> {
    const { node, environment, directory, replicaRole } = this.shared;
    const { disk } = environment;
    // Delete any log from a previous download attempt. This attempt's snapshot may be at a different
    // position, so the old log may not start where the snapshot ends.
    await disk.remove(generation.walDirectory);
    await disk.makeDirectory(generation.walDirectory);
    await disk.syncDirectory(generation.directory);
    return StoredStream.begin({
      node,
      nodeId: directory.identity.nodeId,
      clusterId,
      upstreamUrl,
      directory: generation.walDirectory,
      base: { lsn, chain },
      // Tell the new log only about the snapshot's last epoch. That is enough to validate the log records
      // that are newer than the snapshot. The full list of epochs is inside the snapshot, which has not
      // arrived yet.
      history: new EpochHistory([{ ...epoch, firstLsn: lsn, lastLsn: null, endChain: null }]),
      replicaRole,
      // The upstream may refuse to send the log if the upstream's data has changed since the snapshot.
      // Nothing is wrong with this node's data, so report an error that leads to a fresh download.
      onRefused: (error) =>
        attempt.abort(
          new ShiplogError('not-ready', `${upstreamUrl} refused to continue its snapshot: ${error.message}`, {
            cause: error,
          }),
        ),
      onFailed: (error) => attempt.abort(error),
    });
  }

  /**
   * Throws if the snapshot is from another cluster. The cluster id is in the response headers, so this check
   * can run before the download takes up disk space.
   */
  #refuseOtherCluster(clusterId: string, upstreamUrl: string): void {
    const { own } = this.shared;
    if (own === undefined || own.clusterId === clusterId) return;
    throw new ShiplogError(
      'other-cluster',
      `${upstreamUrl} belongs to cluster ${clusterId}, this node's data to ${own.clusterId}`,
    );
  }

  /**
   * Throws unless the snapshot contains the operations that this node must keep. Otherwise a node that is
   * empty, out of date or unrelated could overwrite this node's data with its snapshot.
   */
  #refuseForeign(
    snapshot: { readonly clusterId: string; readonly lsn: number; readonly history: EpochHistory },
    upstreamUrl: string,
  ): void {
    const { own } = this.shared;
    if (own === undefined) return;
    this.#refuseOtherCluster(snapshot.clusterId, upstreamUrl);
    const endLsn = own.salvagedAfterLsn ?? own.end.lsn;
    const epoch = own.history.epochAt(endLsn);
    const theirs = epoch === undefined ? undefined : snapshot.history.find(epoch.id);
    const isContained =
      endLsn <= snapshot.lsn &&
      (epoch === undefined || (theirs !== undefined && endLsn <= (theirs.lastLsn ?? snapshot.lsn)));
    if (isContained) return;
    this.#refuseOlder(snapshot, snapshot.history.current, upstreamUrl);
    throw new ShiplogError(
      'history-diverged',
      `this node holds operations up to LSN ${endLsn} that the snapshot of ${upstreamUrl} at LSN ` +
        `${snapshot.lsn} does not contain`,
    );
  }

  /**
   * Throws the retryable error `not-ready` if the snapshot agrees with this node's log, but ends before
   * `salvagedAfterLsn`. This happens when the upstream serves a cached snapshot. A later snapshot will be
   * recent enough.
   *
   * Does nothing if `salvagedAfterLsn` is null. A snapshot that ends too early may then mean that the
   * upstream has lost data, and a retry would not help.
   */
  #refuseOlder({ lsn }: { readonly lsn: number }, last: EpochRef | undefined, upstreamUrl: string): void {
    const { own } = this.shared;
    if (own === undefined || own.salvagedAfterLsn === null || lsn >= own.salvagedAfterLsn) return;
    const held = last === undefined ? undefined : own.history.find(last.id);
    if (held === undefined || lsn > (held.lastLsn ?? own.end.lsn)) return;
    throw new ShiplogError(
      'not-ready',
      `the snapshot of ${upstreamUrl} at LSN ${lsn} is older than what this node shares with it, ` +
        `up to LSN ${own.salvagedAfterLsn}`,
    );
  }

  #kept(): readonly string[] {
    const { directory, own } = this.shared;
    const current = directory.current;
    if (current === undefined) return [];
    return own?.isKept === true ? [...current.kept, current.generation.name] : current.kept;
  }

  async stop(): Promise<void> {
    this.#stopping.abort(new Error('the bootstrap was stopped'));
    await this.#running;
  }
}
