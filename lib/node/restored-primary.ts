/**
 * Decides what `follow` means to the primary of a restored backup. Every restore makes a cluster of its own,
 * so fencing never settles between two nodes that were restored from one backup.
 *
 *   at the address in `follow`        this node is unused       this node has writes or replicas
 *   a cluster from the same backup    becomes its replica       ends, and keeps its data
 *   any other cluster                 refuses to start          is the primary
 *   no answer                         is the primary            is the primary
 *
 * Silence can mean the old primary, which is gone for good, or a restored node that starts later. So the
 * node goes on asking while it is the primary, and the first row still applies then.
 */
import { ShiplogError, isShiplogError } from '../base/errors.ts';
import { LIMITS } from '../base/limits.ts';
import { sleep } from '../env/time/clock.ts';
import type { Failover } from '../cluster/failover/failover.ts';
import { isPrimary } from '../cluster/failover/find-clone.ts';
import type { PeerState } from '../cluster/failover/peer-state.ts';
import { isEnding } from '../cluster/role-machine.ts';
import type { NodeCore } from './node-core.ts';

/** True if the node leads the first epoch after a restore, and `follow` names another address. */
export function isRestoredWithFollow({ options, directory, engine }: NodeCore): boolean {
  const { identity, current } = directory;
  if (options.follow === undefined || options.follow === options.advertiseUrl) return false;
  // A promoted replica may also have begun its epoch right after a snapshot, but it has followed before.
  if (identity.role !== 'primary' || identity.configuredFollow !== null) return false;
  if (current === undefined || current.base.lsn === 0) return false;
  return engine?.history.current?.firstLsn === current.base.lsn + 1;
}

export class RestoredPrimary {
  readonly #core: NodeCore;
  readonly #failover: Failover;
  readonly #stopping = new AbortController();
  #watching: Promise<void> = Promise.resolve();

  constructor(core: NodeCore, failover: Failover) {
    this.#core = core;
    this.#failover = failover;
  }

  /**
   * Asks the node that `follow` names, before this node takes its first write.
   * @returns true if this node has dropped its data to become a replica.
   * @throws ShiplogError `bad-config` if an operator has to choose between two clusters.
   */
  async yieldAtStart(): Promise<boolean> {
    if (!isRestoredWithFollow(this.#core)) return false;
    const other = await this.#findOtherCluster();
    if (this.#core.state !== 'starting') return false;
    if (other !== undefined && this.#hasSameBackup(other)) {
      await this.#becomeReplica();
      return true;
    }
    const { logger, follow } = this.#core.options;
    if (other !== undefined && this.#isUnused) throw this.#unrelatedClusterError();
    logger.warn(
      'this node is the primary of a restored backup: follow in the configuration is ignored ' +
        'unless a node that was restored from the same backup answers there',
      { follow },
    );
    return false;
  }

  /** Goes on asking in the background. Does nothing on any other node than a restored primary. */
  start(): void {
    this.#watching = this.#watch().catch((error: unknown) => {
      if (!this.#stopping.signal.aborted) this.#core.fail(error);
    });
  }

  async stop(): Promise<void> {
    this.#stopping.abort(new Error('the node is stopping'));
    await this.#watching;
  }

  async #watch(): Promise<void> {
    const { clock } = this.#core.options.environment;
    let sightingCount = 0;
    while (isRestoredWithFollow(this.#core)) {
      await sleep(clock, LIMITS.heartbeatIntervalMs, this.#stopping.signal);
      const other = await this.#findOtherCluster();
      if (other === undefined || !this.#isLeading || !this.#hasSameBackup(other)) {
        sightingCount = 0;
        continue;
      }
      sightingCount += 1;
      if (sightingCount < this.#sightingsBeforeYielding(other)) continue;
      const change = { kind: 'other', activity: 'becoming a replica' } as const;
      await this.#failover.exclusivelySoon(change, () => this.#stepDown()).catch(unlessBusy);
    }
  }

  /** The node at `follow`, if it belongs to another cluster that has a primary. */
  async #findOtherCluster(): Promise<PeerState | undefined> {
    const { options, engine } = this.#core;
    const [peer] = (await this.#failover.peers.askStates([options.follow!])).values();
    if (peer === undefined || peer.clusterId === null) return undefined;
    if (peer.clusterId === engine?.clusterId) return undefined;
    return isPrimary(peer) || peer.isFollowing ? peer : undefined;
  }

  /** A cluster that was restored from this node's backup ends the backup's last epoch at the same point. */
  #hasSameBackup({ history }: PeerState): boolean {
    const backup = this.#core.directory.current!;
    const lastEpoch = backup.history.current;
    const theirs = lastEpoch === undefined ? undefined : history.find(lastEpoch.id);
    return theirs?.lastLsn === backup.base.lsn && theirs.endChain === backup.base.chain;
  }

  get #isLeading(): boolean {
    return this.#core.state === 'primary' && isRestoredWithFollow(this.#core);
  }

  /** True if no replica has joined, and the log holds only the record that opened the epoch. */
  get #isUnused(): boolean {
    const { engine, directory, members, nodeId } = this.#core;
    const isAlone = members.all.every((member) => member.nodeId === nodeId);
    return isAlone && engine!.wal.end.lsn === directory.current!.base.lsn + 1;
  }

  /**
   * Two nodes may name each other in `follow`, and only one of them must yield. So they wait for different
   * times: an unused node yields first, and among equals the one with the greater cluster id.
   */
  #sightingsBeforeYielding(other: PeerState): number {
    const hasGreaterId = this.#core.engine!.clusterId > other.clusterId!;
    return (this.#isUnused ? 1 : 5) + (hasGreaterId ? 0 : 2);
  }

  async #stepDown(): Promise<void> {
    if (!this.#isLeading) return;
    if (!this.#isUnused) throw this.#twoPrimariesError();
    const { groupCommit } = this.#core.generation!;
    this.#core.apply('superseded');
    // A write that is being synced at this moment makes the node a used one.
    await groupCommit.idle();
    await this.#becomeReplica();
    if (!isEnding(this.#core.state)) this.#core.apply('reseed');
  }

  /** Drops the restored data, all of which the other cluster began with. */
  async #becomeReplica(): Promise<void> {
    if (!this.#isUnused) throw this.#twoPrimariesError();
    const { options, directory, members, nodeId: formerNodeId } = this.#core;
    const reason = `${options.follow}, which follow names, was restored from the same backup`;
    await this.#core.closeGeneration(reason);
    await this.#core.becomeAnother(reason);
    await this.#core.setUpstream(options.follow!, false);
    await directory.dropCurrent();
    await members.remove(formerNodeId);
  }

  #twoPrimariesError(): ShiplogError {
    const { options, directory } = this.#core;
    return new ShiplogError(
      'bad-config',
      `this node and ${options.follow}, which follow names, were restored from the same backup as two ` +
        `clusters, and this one has writes or replicas of its own. To keep them, start it without follow; ` +
        `shiplog export then saves its keys. To make it a replica, move ${directory.path} aside`,
    );
  }

  #unrelatedClusterError(): ShiplogError {
    const { options, directory } = this.#core;
    return new ShiplogError(
      'bad-config',
      `${directory.path} holds a restored backup, which makes a new cluster, but follow names ` +
        `${options.follow}, where another cluster runs. To make this node the primary of the backup, start ` +
        `it without follow. To make it a replica of that cluster, start it with an empty data directory`,
    );
  }
}

/** Another change of role is under way: the next round tries again. */
function unlessBusy(error: unknown): void {
  if (!isShiplogError(error, 'promotion-under-way')) throw error;
}
