/**
 * Replaces a node's data with a snapshot from its upstream. This is needed in any of these cases:
 *
 * - The node has no data.
 * - The upstream has deleted log records that the node still needs.
 * - The node's log has forked from the primary's.
 * - The node's data is damaged.
 *
 * The node may have operations that the primary lacks. It first saves those operations for the operator, in
 * a "salvage file". After a fork, the node then tries a rewind (rewind.ts), which needs no snapshot.
 */
import { ShiplogError, isShiplogError } from '../../base/errors.ts';
import type { Current } from '../../storage/directory/data-directory.ts';
import type { Engine } from '../../storage/engine.ts';
import { Component } from '../component.ts';
import type { Fencing } from '../following/fencing.ts';
import type { NodeState } from '../node-state.ts';
import { fulfilVotes } from '../votes/fulfil-votes.ts';
import type { PeerState } from '../peers/peer-state.ts';
import type { ReplacementApi } from '../peers/replacement-api.ts';
import { isEnding } from '../role-machine.ts';
import type { SalvageKeeper } from '../salvage/salvage-keeper.ts';
import { judgeTail } from '../salvage/tail-judge.ts';
import { Bootstrap, type OwnData } from './bootstrap.ts';
import { Rewind, type RewindPlan } from './rewind.ts';
import type { SnapshotFailure } from './snapshot-failure.ts';

interface DataReplacementDependencies extends NodeState {
  readonly fencing: Pick<Fencing, 'diverge' | 'saveFence' | 'setRejoinAllowed'>;
  readonly salvage: Pick<SalvageKeeper, 'write'>;
}

export class DataReplacement extends Component<DataReplacementDependencies> implements ReplacementApi {
  /** The download that is running. */
  #download: Bootstrap | Rewind | undefined;
  /** Set if the next replacement should try a rewind before a snapshot. */
  #rewindPlan: RewindPlan | undefined;
  /** Resolves when the current replacement has ended. It never rejects. */
  #running: Promise<void> = Promise.resolve();
  #own: OwnData | undefined;
  /** Identifies the primary and the tail for which `maySetAside` last returned false. */
  #refusedQuestion: string | undefined;

  /** Describes the data that is being replaced. It is undefined if no replacement is running. */
  get own(): OwnData | undefined {
    return this.#own;
  }

  get tasks(): Bootstrap['tasks'] {
    return this.#download?.tasks ?? [];
  }

  /** Returns why the download of the primary's data is currently failing, if it is. */
  get snapshotFailure(): SnapshotFailure | undefined {
    return this.#download?.failure;
  }

  // ——— giving up the old data ———

  /**
   * Returns true if this node may set aside operations that another node wrote, without an operator's
   * permission. It may if none of them was acknowledged. With an arbiter it always may, unless an operator has
   * forced the promotion that left them behind.
   * @throws if the primary does not answer.
   */
  async maySetAside(forkLsn: number, primary: PeerState): Promise<boolean> {
    const { node, generation } = this.shared;
    const engine = generation.engine!;
    // A diverged node asks every second, and the answer takes a pass over its tail.
    const question = `${primary.history.current!.id} ${engine.wal.end.lsn} ${engine.wal.end.chain}`;
    if (question === this.#refusedQuestion) return false;
    const { isUnacknowledged, wasForcedOut } = await judgeTail(node, engine, { forkLsn, primary });
    if (isUnacknowledged || (node.arbiter !== undefined && !wasForcedOut)) return true;
    this.#refusedQuestion = question;
    return false;
  }

  /**
   * Saves the operations after `forkLsn` in a salvage file, because the primary lacks them. Then removes them
   * from this node's data, by a rewind or else by a snapshot.
   */
  async setAside(forkLsn: number, primary: PeerState): Promise<void> {
    const { node, directory, generation, upstream, salvage } = this.shared;
    await upstream.stop();
    const engine = generation.engine!;
    const { tail, isUnacknowledged } = await judgeTail(node, engine, { forkLsn, primary });
    // A rewind keeps the table and the log up to the fork, so it is of no use if one of them is damaged.
    const isDamaged =
      engine.tableHealth.distrust !== undefined || directory.identity.fence?.isDamage === true;
    const plan =
      tail?.keys === undefined || isDamaged
        ? undefined
        : { cut: tail.cut, history: engine.history.through(forkLsn), keys: tail.keys };
    const isKept = isDamaged || !isUnacknowledged;
    await salvage.write(engine, forkLsn, {
      openedEpoch: primary.history.epochs.find(({ firstLsn }) => firstLsn === forkLsn + 1),
      keepsGeneration: isKept && plan === undefined,
      isUnacknowledged,
    });
    await this.#reseed(primary.url, { ...ownDataOf(engine, forkLsn), isKept }, plan);
  }

  /**
   * Replaces this node's data with a snapshot from the node at `url`. Use it when that node has the same
   * epochs as this one, but a different log after `forkLsn`.
   *
   * This node's operations after `forkLsn` are first saved in a salvage file for the operator.
   */
  async replaceDamaged(
    url: string,
    forkLsn: number,
    beforeReseed: () => Promise<void> = () => Promise.resolve(),
  ): Promise<void> {
    const { logger, directory, role, generation, salvage } = this.shared;
    const engine = generation.engine!;
    const { end } = engine.wal;
    logger.warn(
      "this node's content differs from the primary's: it fetches the primary's data, " +
        'and keeps its old data aside',
      { generation: directory.current!.generation.name, url },
    );
    if (forkLsn < end.lsn) {
      await salvage.write(engine, forkLsn, { keepsGeneration: true, isUnacknowledged: false });
    }
    // From here on, tell other nodes that this node's log ends at `forkLsn`, the last LSN it shares with the
    // primary. Reporting the real end is unsafe, because this log may be longer than the primary's. A primary
    // that sees a longer log in its own epoch concludes that it has lost data, and stops taking writes.
    this.#own = { ...ownDataOf(engine, forkLsn), end: { lsn: forkLsn, chain: end.chain } };
    try {
      await beforeReseed();
      await this.#reseed(url, this.#own);
    } finally {
      if (role.state !== 'bootstrapping') this.#own = undefined;
    }
  }

  async #reseed(url: string, own: OwnData, plan?: RewindPlan): Promise<void> {
    const { role, upstreamAddress } = this.shared;
    await upstreamAddress.set(url);
    if (role.state !== 'fenced') return;
    this.#own = own;
    this.#rewindPlan = plan;
    role.apply('reseed');
  }

  /**
   * Replaces a replica's damaged table with a snapshot.
   *
   * No operations need to be saved in a salvage file: the primary has everything in this replica's log.
   * @param isKept true to leave the old table and log on disk afterwards.
   */
  async replaceTable({ isKept } = { isKept: true }): Promise<void> {
    const { logger, directory, role, generation, upstream } = this.shared;
    // Refuse to replace the table while the primary is unreachable. The node would be stuck waiting for a
    // snapshot, and during that wait it can neither serve reads nor be promoted.
    if (!upstream.isFollowingPrimary) {
      throw new ShiplogError(
        'no-primary',
        'this node has no connection to the primary, so it keeps its own data; ' +
          'try again when the primary is back',
      );
    }
    await upstream.stop();
    // Give up if this node's state changed while replication was being stopped. There is no need to restart
    // replication here: that happens whenever the node enters the state `following` again.
    if (role.state !== 'following') {
      throw new ShiplogError('bad-request', `this node is ${role.state} by now`);
    }
    const engine = generation.engine!;
    logger.warn(
      `this node's table is damaged: it fetches the primary's data${isKept ? ', and keeps its old data aside' : ''}`,
      { generation: directory.current!.generation.name },
    );
    this.#own = { ...ownDataOf(engine, engine.wal.end.lsn), isKept, isUsable: true };
    role.apply('reseed');
  }

  // ——— installing the primary's data ———

  /**
   * Starts the rewind or the snapshot in the background. Is called when the node enters the state
   * `bootstrapping`.
   */
  begin(): void {
    this.#running = this.#run().catch((error: unknown) => this.#handleFailure(error));
  }

  /** Closes the old database and log. Then rewinds them or replaces them, and opens the result. */
  async #run(): Promise<void> {
    const { directory, book, role, generation, upstream, fencing, fullDisk } = this.shared;
    const { engine } = generation;
    const own =
      this.#own ?? (engine === undefined ? unopenedData(directory.current) : ownDataOf(engine, null));
    this.#own = own;
    const plan = this.#rewindPlan;
    this.#rewindPlan = undefined;
    await upstream.stop();
    await generation.close(
      plan === undefined ? 'this node fetches a snapshot' : 'this node rewinds its data',
    );
    if (this.#isCancelled) return;
    // A crash in the rewind replays the old tail, whose renewals then need their values from SQLite.
    const hasRenewedValues = engine?.table.renewedValues.isStored !== false;
    const isRewound = plan !== undefined && hasRenewedValues && (await this.#rewind(plan));
    const isReplaced = isRewound || (await this.#installSnapshot(own));
    if (!isReplaced || this.#isCancelled) return;
    await fencing.saveFence(null);
    await this.#open();
    // The snapshot may show that a promotion has finished. Remove this node's votes for such promotions. If
    // the disk is full, leave the votes for later: waiting for space would delay reads.
    await fullDisk.trySave('note what became of a vote', async () => {
      await fulfilVotes(book, generation.engine);
      if (book.hasVotedForPeer) {
        await directory.changeIdentity({ kind: 'note', facts: { installedUnder: book.latest!.epoch.id } });
      }
    });
    // If this node voted to promote another node during the download, the snapshot may hold operations that
    // the new primary lacks. Allow this node to move such operations to a file and rejoin, without asking an
    // operator.
    //
    // That is safe: this node never confirmed those operations, so no acknowledged write depends on this
    // node's copy of them.
    fencing.setRejoinAllowed(book.hasVotedForPeer);
    if (this.#isCancelled) return;
    // If this node has voted to make another node the primary, keep replication paused. A voter must not
    // confirm any more of the old primary's writes.
    role.apply(book.hasVotedForPeer ? 'snapshot-installed-promised' : 'snapshot-installed');
  }

  /** Returns false if the rewind is not possible, or was stopped. */
  #rewind(plan: RewindPlan): Promise<boolean> {
    const rewind = new Rewind({ ...this.shared, plan });
    this.#download = rewind;
    return rewind.run().finally(() => (this.#download = undefined));
  }

  /** Downloads a snapshot into a new generation, and switches to it. Returns false if it was stopped. */
  async #installSnapshot(own: OwnData | undefined): Promise<boolean> {
    const { directory, fullDisk } = this.shared;
    if (this.#isCancelled) return false;
    const bootstrap = new Bootstrap({ ...this.shared, own });
    this.#download = bootstrap;
    const current = await bootstrap.run().finally(() => (this.#download = undefined));
    if (current === undefined || this.#isCancelled) return false;
    await fullDisk.saveWithRetry('take the snapshot into use', async () => {
      if (!this.#isCancelled) await directory.setCurrent(current);
    });
    return true;
  }

  /** Returns true if the node has left the state `bootstrapping`, for example because it is stopping. */
  get #isCancelled(): boolean {
    return this.shared.role.state !== 'bootstrapping';
  }

  async #open(): Promise<void> {
    await this.shared.generation.open();
    this.#own = undefined;
  }

  /**
   * Handles an error during the data replacement.
   *
   * - If the snapshot is from another history or cluster, the node reopens its old data and waits for an
   *   operator.
   * - If the upstream's table is damaged too, the node reopens its old data and follows again.
   * - After any other error, the node enters the state `failed`.
   */
  async #handleFailure(error: unknown): Promise<void> {
    const { directory, book, role, fencing } = this.shared;
    const isForeign = isShiplogError(error, 'history-diverged') || isShiplogError(error, 'other-cluster');
    const isRefused = isShiplogError(error, 'row-damaged');
    if (!(isForeign || isRefused) || this.#isCancelled) return this.#failUnlessStopping(error);
    try {
      if (directory.current !== undefined) await this.#open();
      if (isForeign) return await fencing.diverge(error.message, error.code);
      if (!this.#isCancelled) {
        role.apply(book.hasVotedForPeer ? 'snapshot-installed-promised' : 'snapshot-installed');
      }
    } catch (cause) {
      this.#failUnlessStopping(cause);
    }
  }

  /**
   * Puts the node in the state `failed`, unless the error only says that the node is shutting down. A
   * shutdown can interrupt the opening of the data. That is harmless: the next start opens the data again.
   */
  #failUnlessStopping(error: unknown): void {
    const { role } = this.shared;
    if (!isEnding(role.state) || !isShiplogError(error, 'stopping')) role.fail(error);
  }

  async stop(): Promise<void> {
    await this.#download?.stop();
    await this.#running;
  }
}

/**
 * Describes the data in a directory that is too damaged to open, such as a bad copy. The end of the log can't
 * be read, so `end` is set to the start of the log.
 */
function unopenedData(current: Current | undefined): OwnData | undefined {
  return (
    current && {
      clusterId: current.clusterId,
      history: current.history,
      end: current.base,
      salvagedAfterLsn: null,
      isKept: false,
    }
  );
}

function ownDataOf({ clusterId, history, wal }: Engine, salvagedAfterLsn: number | null): OwnData {
  return { clusterId, history, end: wal.end, salvagedAfterLsn, isKept: salvagedAfterLsn !== null };
}
