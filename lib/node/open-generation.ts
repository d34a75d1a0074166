/**
 * The generation that a node works on, with those who use it at either end: clients' writes, and followers.
 *
 *   group commit ─▶ engine: log, table ─▶ log sender
 */
import type { Acknowledgements } from '../write/acknowledgements.ts';
import { Expirer } from '../write/expirer.ts';
import { GroupCommit } from '../write/group-commit.ts';
import { Downstream } from '../cluster/replication/downstream.ts';
import { neededAfterLsn } from '../cluster/replication/log-holder.ts';
import type { MemberList } from '../cluster/membership/member-list.ts';
import type { HeartbeatFrame } from '../cluster/replication/stream-protocol.ts';
import type { LogNeeds } from '../storage/wal/retention.ts';
import type { ClusterTime } from '../storage/table/cluster-time.ts';
import type { DataDirectory } from '../storage/directory/data-directory.ts';
import { Engine } from '../storage/engine.ts';
import type { NodeOptions } from './node-options.ts';

export interface OpenGenerationOptions {
  readonly node: NodeOptions;
  readonly directory: DataDirectory;
  readonly time: ClusterTime;
  /** Called every second while there are keys that expire. */
  readonly onSecond: () => void;
  readonly members: MemberList;
  /** Those who wait for what followers confirm. */
  readonly acknowledgements: Acknowledgements;
  /** A replica shows more, or is in step no more. */
  readonly onConfirmed: () => void;
  /** See `DownstreamOptions`. */
  readonly askMembers: () => Promise<void>;
  /** The primary's last words, as they came here. */
  readonly lastHeartbeat: () => HeartbeatFrame | undefined;
  /** May writes get into the log, in its last epoch? */
  readonly mayCommit: () => boolean;
  readonly queueBytesMax: () => number;
  /** Do writes here wait for replicas in step? */
  readonly keepsStep: () => boolean;
  /** See `EngineOptions`. */
  readonly freeBytes: () => Promise<number>;
  readonly keepsLog: () => boolean;
  /** The node ends: it need not open what it is opening. */
  readonly isEnding: () => boolean;
  /** Log or store can't be trusted any more: the node must stop. */
  readonly onFailed: (error: unknown) => void;
  readonly onTableMoved: () => Promise<void>;
}

/** As long as nobody can say who needs what, all of the log is needed. */
const KEEP_ALL: LogNeeds = { neededAfterLsn: 0, readAfterLsn: null };

export class OpenGeneration {
  readonly engine: Engine;
  readonly groupCommit: GroupCommit;
  readonly #options: OpenGenerationOptions;
  readonly #expirer: Expirer;
  #downstream: Downstream | undefined;

  private constructor(options: OpenGenerationOptions, engine: Engine) {
    const { environment, logger, metrics } = options.node;
    this.#options = options;
    this.engine = engine;
    this.#downstream = this.#newDownstream();
    this.groupCommit = new GroupCommit({
      committer: engine.committer,
      table: engine.table,
      clock: environment.clock,
      metrics,
      logger,
      writableEpoch: () => (options.mayCommit() ? engine.history.current : undefined),
      queueBytesMax: options.queueBytesMax,
      refusalOfPuts: () => engine.diskReserve.refusal(),
    });
    this.#expirer = new Expirer({
      table: engine.table,
      groupCommit: this.groupCommit,
      clock: environment.clock,
      logger,
      expired: metrics.keysExpired,
      isWritable: options.mayCommit,
      onSecond: options.onSecond,
    });
  }

  /**
   * Opens what CURRENT names.
   * @throws ShiplogError as `Engine.open`.
   */
  static async open(options: OpenGenerationOptions): Promise<OpenGeneration> {
    // A long replay makes checkpoints before there is anybody to ask.
    let logNeeds = (): LogNeeds => KEEP_ALL;
    let noteApplied = (): void => {};
    const engine = await Engine.open({
      node: options.node,
      current: options.directory.current!,
      time: options.time,
      logNeeds: () => logNeeds(),
      freeBytes: options.freeBytes,
      keepsLog: options.keepsLog,
      isEnding: options.isEnding,
      onFailed: options.onFailed,
      onTableMoved: options.onTableMoved,
      onApplied: () => noteApplied(),
    });
    const opened = new OpenGeneration(options, engine);
    noteApplied = () => opened.#expirer.noteApplied();
    logNeeds = () => opened.#logNeeds;
    return opened;
  }

  /** Undefined from the moment on in which the generation is being closed. */
  get downstream(): Downstream | undefined {
    return this.#downstream;
  }

  dropFollowers(reason: string): void {
    this.#downstream?.close(reason);
    this.#downstream?.sender.drop();
  }

  /** Followers are served again, where they were sent away. */
  admitFollowers(): void {
    if (this.#downstream?.isClosed === true) this.#downstream = this.#newDownstream();
  }

  #newDownstream(): Downstream {
    const { node, directory, members, acknowledgements, onConfirmed, askMembers } = this.#options;
    const { environment, logger, metrics } = node;
    return new Downstream({
      wal: this.engine.wal,
      disk: environment.disk,
      clock: environment.clock,
      random: environment.random,
      logger,
      metrics,
      clusterId: this.engine.clusterId,
      nodeId: directory.identity.nodeId,
      nodeName: node.name,
      members,
      heartbeat: () => this.#heartbeat(),
      visibleWriteLevel: () => this.engine.table.writeLevel,
      untilVisible: (lsn, signal) => this.engine.table.visible.reached(lsn, signal),
      // Also in the moment in which it becomes the primary: see beginTerm.
      isPrimary: () => directory.identity.role === 'primary',
      onConfirmed: () => {
        acknowledgements.noteChange();
        onConfirmed();
      },
      keepsStep: () => this.#keepsStep,
      primaryNeededAfterLsn: () =>
        directory.identity.role === 'replica' ? this.#options.lastHeartbeat()?.neededAfterLsn : undefined,
      askMembers,
    });
  }

  get #keepsStep(): boolean {
    return this.#options.directory.identity.role === 'primary' && this.#options.keepsStep();
  }

  #heartbeat(): HeartbeatFrame {
    const { directory, acknowledgements, time } = this.#options;
    const { wal, tableHealth } = this.engine;
    const { nodeId, role } = directory.identity;
    const epoch = wal.history.current!;
    const own: HeartbeatFrame = {
      kind: 'heartbeat',
      lsn: wal.end.lsn,
      epoch: { number: epoch.number, id: epoch.id },
      wallMs: 0,
      path: [],
    };
    if (role === 'primary') {
      return {
        ...own,
        wallMs: time.nowMs(),
        path: [nodeId],
        digests: tableHealth.digests,
        isAwaited: acknowledgements.isInUse,
        keepsStep: this.#keepsStep,
        neededAfterLsn: this.#logNeeds.neededAfterLsn ?? wal.end.lsn,
      };
    }
    // A replica speaks for the primary only: with its last words, which grow old, or with nobody's.
    const last = this.#options.lastHeartbeat();
    return last === undefined || last.path.length === 0
      ? own
      : { ...last, path: [...last.path, nodeId], timeMs: time.nowMs() };
  }

  /**
   * What a replica keeps for the others, should it become the primary, is what the primary keeps for them.
   */
  get #logNeeds(): LogNeeds {
    if (this.#downstream === undefined) return KEEP_ALL;
    return {
      neededAfterLsn: neededAfterLsn(this.#downstream.logHolders),
      readAfterLsn: this.#downstream.sender.neededAfterLsn,
    };
  }

  /** Sends followers away and finishes the writes that were taken. Reads go on until `engine.close`. */
  async finish(reason: string): Promise<void> {
    this.dropFollowers(reason);
    this.#downstream = undefined;
    this.#expirer.stop();
    this.engine.beginClose();
    await this.groupCommit.close();
  }
}
