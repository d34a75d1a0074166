/**
 * Restoring a backup makes a node a primary, yet its `follow` option may name another node. This module
 * decides what such a primary does.
 *
 * The danger is one backup restored on two nodes. Every restore creates a separate cluster, so both nodes
 * would stay primaries. To detect that, this node contacts the address in `follow`.
 *
 * The table shows what this node then does. The row is what it finds there. The column is whether this node
 * has gained writes or replicas since the restore.
 *
 *   at the address in `follow`        no writes, no replicas    writes or replicas
 *   a cluster from the same backup    becomes its replica       exits, and keeps its data
 *   any other cluster                 refuses to start          is the primary
 *   no answer                         is the primary            is the primary
 *
 * If nothing answers, `follow` may name the old primary, which is permanently gone. But it may also name a
 * second restored node that has not started yet. This node therefore keeps asking as long as it is the
 * primary. If a cluster from the same backup answers later, the first row applies.
 */
import { ShiplogError, isShiplogError } from '../base/errors.ts';
import { LIMITS } from '../base/limits.ts';
import type { CurrentGeneration } from '../cluster/current-generation.ts';
import type { Failover } from '../cluster/failover/failover.ts';
import { isPrimary } from '../cluster/failover/find-clone.ts';
import type { PeerState } from '../cluster/failover/peer-state.ts';
import type { MemberList } from '../cluster/membership/member-list.ts';
import type { NodeIdChange } from '../cluster/node-id-change.ts';
import type { UpstreamAddress } from '../cluster/replication/upstream-address.ts';
import { isEnding } from '../cluster/role-machine.ts';
import type { Role } from '../cluster/role.ts';
import { sleep } from '../env/time/clock.ts';
import type { DataDirectory } from '../storage/directory/data-directory.ts';
import type { NodeOptions } from './node-options.ts';

export interface RestoredPrimaryOptions {
  readonly node: NodeOptions;
  readonly directory: DataDirectory;
  readonly members: MemberList;
  readonly role: Role;
  readonly generation: Pick<CurrentGeneration, 'engine' | 'untilIdle' | 'close'>;
  readonly upstreamAddress: Pick<UpstreamAddress, 'set'>;
  readonly idChange: NodeIdChange;
  readonly failover: Pick<Failover, 'peers' | 'exclusivelySoon'>;
}

/**
 * Returns true if all of these hold:
 * - This node is a primary that was restored from a backup.
 * - It is still in its first epoch since the restore.
 * - The option `follow` names another node.
 */
export function isRestoredWithFollow({
  node,
  directory,
  generation,
}: Pick<RestoredPrimaryOptions, 'node' | 'directory'> & {
  readonly generation: Pick<CurrentGeneration, 'engine'>;
}): boolean {
  const { identity, current } = directory;
  if (node.follow === undefined || node.follow === node.advertiseUrl) return false;
  // A replica may be promoted right after it installs a snapshot. Its log then looks like the log of a
  // restored node. `configuredFollow` tells the two apart: a node saves that value when it becomes a replica.
  if (identity.role !== 'primary' || identity.configuredFollow !== null) return false;
  if (current === undefined || current.base.lsn === 0) return false;
  return generation.engine?.history.current?.firstLsn === current.base.lsn + 1;
}

export class RestoredPrimary {
  readonly #options: RestoredPrimaryOptions;
  readonly #stopping = new AbortController();
  #polling: Promise<void> = Promise.resolve();

  constructor(options: RestoredPrimaryOptions) {
    this.#options = options;
  }

  /**
   * Checks whether the peer at the `follow` URL was restored from the same backup as this node. If so, this
   * node drops its data to become the peer's replica. Call this before the first write.
   * @returns true if this node has dropped its data.
   * @throws ShiplogError `bad-config` if an operator has to choose between two clusters.
   */
  async yieldAtStart(): Promise<boolean> {
    if (!isRestoredWithFollow(this.#options)) return false;
    const other = await this.#findOtherCluster();
    if (this.#options.role.state !== 'starting') return false;
    if (other !== undefined && this.#hasSameBackup(other)) {
      await this.#becomeReplica();
      return true;
    }
    const { logger, follow } = this.#options.node;
    if (other !== undefined && this.#isUnused) throw this.#unrelatedClusterError();
    logger.warn(
      'this node is the primary of a restored backup: follow in the configuration is ignored ' +
        'unless a node that was restored from the same backup answers there',
      { follow },
    );
    return false;
  }

  /**
   * Starts watching for a second node that was restored from the same backup, by polling the URL in the
   * option `follow`. Does nothing unless this node is a restored primary and that URL is another node's.
   */
  start(): void {
    this.#polling = this.#poll().catch((error: unknown) => {
      if (!this.#stopping.signal.aborted) this.#options.role.fail(error);
    });
  }

  async stop(): Promise<void> {
    this.#stopping.abort(new Error('the node is stopping'));
    await this.#polling;
  }

  async #poll(): Promise<void> {
    const { clock } = this.#options.node.environment;
    let sightingCount = 0;
    while (isRestoredWithFollow(this.#options)) {
      await sleep(clock, LIMITS.heartbeatIntervalMs, this.#stopping.signal);
      const other = await this.#findOtherCluster();
      if (other === undefined || !this.#isLeading || !this.#hasSameBackup(other)) {
        sightingCount = 0;
        continue;
      }
      sightingCount += 1;
      if (sightingCount < this.#sightingsBeforeYielding(other)) continue;
      const change = { kind: 'other', activity: 'becoming a replica' } as const;
      await this.#options.failover.exclusivelySoon(change, () => this.#stepDown()).catch(unlessBusy);
    }
  }

  /**
   * Asks the peer at the `follow` URL for its state. Returns the state only if both of these hold:
   * - The peer belongs to a different cluster.
   * - That cluster is running: the peer is its primary, or is replicating from its primary.
   */
  async #findOtherCluster(): Promise<PeerState | undefined> {
    const { node, generation, failover } = this.#options;
    const { engine } = generation;
    const [peer] = (await failover.peers.askStates([node.follow!])).values();
    if (peer === undefined || peer.clusterId === null) return undefined;
    if (peer.clusterId === engine?.clusterId) return undefined;
    return isPrimary(peer) || peer.isFollowing ? peer : undefined;
  }

  /**
   * Returns true if the peer's cluster was restored from the same backup as this node.
   *
   * A restore ends the backup's last epoch at the backup's last LSN. So this method looks up that epoch in
   * the peer's history. The epoch's final LSN and log checksum must match this node's backup.
   */
  #hasSameBackup({ history }: PeerState): boolean {
    const backup = this.#options.directory.current!;
    const lastEpoch = backup.history.current;
    const theirs = lastEpoch === undefined ? undefined : history.find(lastEpoch.id);
    return theirs?.lastLsn === backup.base.lsn && theirs.endChain === backup.base.chain;
  }

  get #isLeading(): boolean {
    return this.#options.role.state === 'primary' && isRestoredWithFollow(this.#options);
  }

  /** Returns true if, since the restore, no replica has joined and no client has written anything. */
  get #isUnused(): boolean {
    const { directory, members, generation } = this.#options;
    const { engine } = generation;
    const { nodeId } = directory.identity;
    const isAlone = members.all.every((member) => member.nodeId === nodeId);
    return isAlone && engine!.wal.end.lsn === directory.current!.base.lsn + 1;
  }

  /**
   * Returns how many polls in a row must find the other restored primary before this node steps down.
   *
   * Two such primaries may be polling each other, and only one should step down. So they wait for different
   * counts:
   * - A node with no writes and no replicas steps down sooner than a node that has either.
   * - In a tie, the node with the greater cluster id steps down sooner.
   */
  #sightingsBeforeYielding(other: PeerState): number {
    const hasGreaterId = this.#options.generation.engine!.clusterId > other.clusterId!;
    return (this.#isUnused ? 1 : 5) + (hasGreaterId ? 0 : 2);
  }

  async #stepDown(): Promise<void> {
    if (!this.#isLeading) return;
    if (!this.#isUnused) throw this.#twoPrimariesError();
    this.#options.role.apply('superseded');
    // Wait until all accepted writes have reached the log. `#becomeReplica` drops this node's data only if
    // the log shows no client writes. Without the wait, `#becomeReplica` would overlook a write in progress.
    await this.#options.generation.untilIdle();
    await this.#becomeReplica();
    if (!isEnding(this.#options.role.state)) this.#options.role.apply('reseed');
  }

  /**
   * Drops the restored data, so that this node can become a replica of the peer at the `follow` URL. Nothing
   * is lost: both nodes were restored from the same backup, and this node has taken no writes since.
   */
  async #becomeReplica(): Promise<void> {
    if (!this.#isUnused) throw this.#twoPrimariesError();
    const { node, directory, members } = this.#options;
    const formerNodeId = directory.identity.nodeId;
    const reason = `${node.follow}, which follow names, was restored from the same backup`;
    await this.#options.generation.close(reason);
    await this.#options.idChange.takeNewId(reason);
    await this.#options.upstreamAddress.set(node.follow!, false);
    await directory.dropCurrent();
    await members.remove(formerNodeId);
  }

  #twoPrimariesError(): ShiplogError {
    const { node, directory } = this.#options;
    return new ShiplogError(
      'bad-config',
      `this node and ${node.follow}, which follow names, were restored from the same backup as two ` +
        `clusters, and this one has writes or replicas of its own. To keep them, start it without follow; ` +
        `shiplog export then saves its keys. To make it a replica, move ${directory.path} aside`,
    );
  }

  #unrelatedClusterError(): ShiplogError {
    const { node, directory } = this.#options;
    return new ShiplogError(
      'bad-config',
      `${directory.path} holds a restored backup, which makes a new cluster, but follow names ` +
        `${node.follow}, where another cluster runs. To make this node the primary of the backup, start ` +
        `it without follow. To make it a replica of that cluster, start it with an empty data directory`,
    );
  }
}

/** Rethrows the error, unless it only says that another role change is running. The next poll retries. */
function unlessBusy(error: unknown): void {
  if (!isShiplogError(error, 'promotion-under-way')) throw error;
}
