/**
 * How a node comes by other data than its log has led to: a snapshot of the primary, because it has none yet,
 * because its position is gone, or because what it holds is in no surviving history, or damaged. What it held
 * is set aside first.
 */
import type { EpochRef } from '../../protocol/epoch-history.ts';
import { ShiplogError, isShiplogError } from '../../base/errors.ts';
import { salvageNames } from '../salvage/salvage-directory.ts';
import { writeSalvage } from '../salvage/salvage-writer.ts';
import { isEnding } from '../role-machine.ts';
import { Bootstrap, type OwnData } from './bootstrap.ts';
import type { Current } from '../../storage/directory/data-directory.ts';
import type { Engine } from '../../storage/engine.ts';
import type { TaskStatus } from '../../protocol/status-document.ts';
import type { NodeCore } from '../../node/node-core.ts';
import type { SnapshotTrouble } from './snapshot-failure.ts';

export class DataReplacement {
  readonly #core: NodeCore;
  #bootstrap: Bootstrap | undefined;
  /** Settles, never rejects, when the replacement that is under way has come to its end. */
  #running: Promise<void> = Promise.resolve();
  #own: OwnData | undefined;
  #salvage: readonly string[] = [];

  constructor(core: NodeCore) {
    this.#core = core;
  }

  /** What this node holds, while that is being replaced. */
  get own(): OwnData | undefined {
    return this.#own;
  }

  get tasks(): readonly TaskStatus[] {
    return this.#bootstrap?.tasks ?? [];
  }

  /** Why no snapshot comes at the moment. */
  get trouble(): SnapshotTrouble | undefined {
    return this.#bootstrap?.trouble;
  }

  /** Names of salvage files that wait for somebody to decide, as of the last look. */
  get salvage(): readonly string[] {
    return this.#salvage;
  }

  async listSalvage(): Promise<void> {
    this.#salvage = await salvageNames(this.#core.options.environment.disk, this.#core.directory.path);
  }

  // ——— what is not to stay ———

  /** See `FailoverHost.setAside`. */
  async setAside(forkLsn: number, url: string, openedEpoch: EpochRef | undefined): Promise<void> {
    await this.#core.upstream.stop();
    await this.#writeSalvage(forkLsn, openedEpoch);
    await this.#reseed(url, forkLsn);
  }

  async #writeSalvage(forkLsn: number, openedEpoch: EpochRef | undefined): Promise<void> {
    const { options, directory, nodeId } = this.#core;
    const engine = this.#core.engine!;
    const reason = directory.identity.fence?.reason;
    const name = await writeSalvage({
      disk: options.environment.disk,
      dataDirectory: directory.path,
      wal: engine.wal,
      store: engine.store,
      clusterId: engine.clusterId,
      nodeId,
      forkLsn,
      ...(openedEpoch !== undefined && { openedEpoch: { number: openedEpoch.number, id: openedEpoch.id } }),
      ...(reason !== undefined && { reason }),
      generation: directory.current!.generation.name,
      writtenAtMs: options.environment.clock.wallMs(),
    });
    options.logger.warn('operations that are in no surviving history were set aside', {
      file: `salvage/${name}`,
      afterLsn: forkLsn,
      throughLsn: engine.wal.end.lsn,
    });
    await this.listSalvage();
  }

  /** See `FailoverHost.replaceDamaged`. */
  async replaceDamaged(
    url: string,
    forkLsn: number,
    beforeLeaving: () => Promise<void> = () => Promise.resolve(),
  ): Promise<void> {
    const { options, directory } = this.#core;
    const engine = this.#core.engine!;
    const { end } = engine.wal;
    options.logger.warn(
      "this node's content differs from the primary's: it fetches the primary's data, " +
        'and keeps its old data aside',
      { generation: directory.current!.generation.name, url },
    );
    if (forkLsn < end.lsn) await this.#writeSalvage(forkLsn, undefined);
    // From here on nobody may hear of the rest: it is in the primary's own epoch, and the primary would
    // believe that it has lost it.
    this.#own = { ...ownDataOf(engine, forkLsn), end: { lsn: forkLsn, chain: end.chain } };
    try {
      await beforeLeaving();
      await this.#reseed(url, forkLsn);
    } finally {
      if (this.#core.state !== 'bootstrapping') this.#own = undefined;
    }
  }

  async #reseed(url: string, salvagedAfterLsn: number): Promise<void> {
    const engine = this.#core.engine!;
    await this.#core.setUpstream(url, true);
    if (this.#core.state !== 'fenced') return;
    this.#own ??= ownDataOf(engine, salvagedAfterLsn);
    this.#core.apply('reseed');
  }

  /**
   * As for a damaged log: all that this node holds is in the primary's history, and the generation is kept.
   */
  async replaceTable(): Promise<void> {
    const { options, directory } = this.#core;
    // Until the snapshot is there this node answers nothing, and can't be promoted.
    if (!this.#core.upstream.isFollowingPrimary) {
      throw new ShiplogError(
        'no-primary',
        'this node has no connection to the primary, so it keeps its own data; ' +
          'try again when the primary is back',
      );
    }
    await this.#core.upstream.stop();
    // Whatever has happened meanwhile begins a stream of its own.
    if (this.#core.state !== 'following') {
      throw new ShiplogError('bad-request', `this node is ${this.#core.state} by now`);
    }
    const engine = this.#core.engine!;
    options.logger.warn(
      "this node's table is damaged: it fetches the primary's data, and keeps its old data aside",
      { generation: directory.current!.generation.name },
    );
    this.#own = ownDataOf(engine, engine.wal.end.lsn);
    this.#core.apply('reseed');
  }

  // ——— the snapshot ———

  begin(): void {
    this.#running = this.#run().catch((error: unknown) => this.#failed(error));
  }

  /** Fetches a snapshot, stores the stream beside it, and begins anew from both. */
  async #run(): Promise<void> {
    const { options, directory, book, engine } = this.#core;
    const own =
      this.#own ?? (engine === undefined ? unopenedData(directory.current) : ownDataOf(engine, null));
    this.#own = own;
    await this.#core.upstream.stop();
    await this.#core.closeGeneration('this node fetches a snapshot');
    if (this.#isOver) return;
    this.#bootstrap = new Bootstrap({
      node: options,
      directory,
      upstreamUrl: () => this.#core.upstreamUrl!,
      own,
      onHeartbeat: (heartbeat) => this.#core.noteUpstream(heartbeat),
    });
    const current = await this.#bootstrap.run().finally(() => (this.#bootstrap = undefined));
    if (current === undefined || this.#isOver) return;
    await this.#core.whenThereIsRoom('take the snapshot into use', async () => {
      if (!this.#isOver) await directory.setCurrent(current);
    });
    if (this.#isOver) return;
    await this.#core.noteFence(null);
    await this.#open();
    // The data is in use by now, and can be read. A promise that stays is struck out when there is room.
    await this.#core.ifThereIsRoom('note what became of a promise', async () => {
      await this.#core.fulfilPromises();
      if (book.isPromised) await directory.setIdentity({ installedUnder: book.promise!.epoch.id });
    });
    // What it promised from the position that it had before, and has now, may be more than the new primary
    // got: nobody ever counted on that here, so it may be set aside.
    this.#core.isRejoinAllowed = book.isPromised;
    if (this.#isOver) return;
    // Promised meanwhile: from then on it confirms nothing, also of the history that it has now.
    this.#core.apply(book.isPromised ? 'snapshot-installed-promised' : 'snapshot-installed');
  }

  /** It has become something else meanwhile: fenced, or stopping. */
  get #isOver(): boolean {
    return this.#core.state !== 'bootstrapping';
  }

  async #open(): Promise<void> {
    await this.#core.openGeneration();
    this.#own = undefined;
  }

  /**
   * With what belongs to another history nothing is replaced: the node opens what it had, and waits for an
   * operator.
   */
  async #failed(error: unknown): Promise<void> {
    const isForeign = isShiplogError(error, 'history-diverged') || isShiplogError(error, 'other-cluster');
    if (!isForeign || this.#isOver) return this.#failUnlessStopping(error);
    try {
      if (this.#core.directory.current !== undefined) await this.#open();
      await this.#core.diverge(error.message, error.code);
    } catch (cause) {
      this.#failUnlessStopping(cause);
    }
  }

  /** A stop interrupts the opening of a generation: the next start does that again. */
  #failUnlessStopping(error: unknown): void {
    if (!isEnding(this.#core.state) || !isShiplogError(error, 'stopping')) this.#core.fail(error);
  }

  async stop(): Promise<void> {
    await this.#bootstrap?.stop();
    await this.#running;
  }
}

/** Nobody can tell what a bad copy holds, but for the cluster and the position that it began with. */
function unopenedData(current: Current | undefined): OwnData | undefined {
  return (
    current && {
      clusterId: current.clusterId,
      history: current.history,
      end: current.base,
      salvagedAfterLsn: null,
    }
  );
}

function ownDataOf({ clusterId, history, wal }: Engine, salvagedAfterLsn: number | null): OwnData {
  return { clusterId, history, end: wal.end, salvagedAfterLsn };
}
