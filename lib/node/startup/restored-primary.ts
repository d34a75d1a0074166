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
 *
 * The options `peers` and `arbiter` may also lead to another running cluster. The node then exits, and keeps its
 * data. It does not wait, because it would become the primary as soon as that cluster restarts. This check ends
 * when a replica joins: an old machine that returns must not stop a cluster whose restore is complete.
 */
import { ShiplogError, isShiplogError } from '../../base/errors.ts';
import { LIMITS } from '../../base/limits.ts';
import { Component } from '../../cluster/component.ts';
import type { NodeState } from '../../cluster/node-state.ts';
import type { PeerState } from '../../cluster/peers/peer-state.ts';
import { isEnding } from '../../cluster/role-machine.ts';
import { sleep } from '../../env/time/clock.ts';
import type { ClusterComponents } from '../assemble-cluster.ts';
import { type RivalCluster, RivalClusterSearch, runsOtherCluster } from './rival-cluster.ts';

/** Two nodes with the same backup get this many polls, in which one may become the other's replica by `follow`. */
const SAME_BACKUP_POLLS = 10;

/** Returns true for a primary in its first epoch since a restore, whose `follow` names another node. */
export function isRestoredWithFollow({ node, directory, generation }: NodeState): boolean {
  const { identity, current } = directory;
  if (node.follow === undefined || node.follow === node.advertiseUrl) return false;
  // A replica may be promoted right after it installs a snapshot. Its log then looks like the log of a
  // restored node. `configuredFollow` tells the two apart: a node saves that value when it becomes a replica.
  if (identity.role !== 'primary' || identity.configuredFollow !== null) return false;
  if (current === undefined || current.base.lsn === 0) return false;
  return generation.engine?.history.current?.firstLsn === current.base.lsn + 1;
}

export class RestoredPrimary extends Component<ClusterComponents> {
  readonly #stopping = new AbortController();
  readonly #rivals = new RivalClusterSearch(
    this.shared.node,
    this.shared.coordinator.peers,
    this.#stopping.signal,
  );
  #polling: Promise<unknown> = Promise.resolve();

  /**
   * Drops this node's data if the peer at `follow` was restored from the same backup. Otherwise looks for a
   * rival cluster. Call this before the first write.
   * @returns true if this node has dropped its data.
   * @throws ShiplogError `bad-config` if an operator has to choose between two clusters.
   */
  async yieldAtStart(): Promise<boolean> {
    if (await this.#yieldToFollowed()) return true;
    const rival = await this.#findRival();
    if (rival !== undefined && !this.#mayResolveByFollow(rival)) throw this.#secondPrimaryError(rival);
    return false;
  }

  async #yieldToFollowed(): Promise<boolean> {
    if (!isRestoredWithFollow(this.shared)) return false;
    const other = await this.#findOtherCluster();
    if (this.shared.role.state !== 'starting') return false;
    if (other !== undefined && this.#hasSameBackup(other)) {
      await this.#becomeReplica();
      return true;
    }
    const { logger, follow } = this.shared.node;
    if (other !== undefined && this.#isUnused) throw this.#unrelatedClusterError();
    logger.warn(
      'this node is the primary of a restored backup: follow in the configuration is ignored ' +
        'unless a node that was restored from the same backup answers there',
      { follow },
    );
    return false;
  }

  /** Keeps repeating the checks of `yieldAtStart`. Does nothing unless this node is a restored primary. */
  start(): void {
    this.#polling = Promise.all([this.#poll(), this.#watchForRival()]).catch((error: unknown) => {
      if (!this.#stopping.signal.aborted) this.shared.role.fail(error);
    });
  }

  async stop(): Promise<void> {
    this.#stopping.abort(new Error('the node is stopping'));
    await this.#polling;
  }

  async #poll(): Promise<void> {
    const { clock } = this.shared;
    let sightingCount = 0;
    while (isRestoredWithFollow(this.shared)) {
      await sleep(clock, LIMITS.heartbeatIntervalMs, this.#stopping.signal);
      const other = await this.#findOtherCluster();
      if (other === undefined || !this.#isLeading || !this.#hasSameBackup(other)) {
        sightingCount = 0;
        continue;
      }
      sightingCount += 1;
      if (sightingCount < this.#sightingsBeforeYielding(other)) continue;
      const change = { kind: 'other', activity: 'becoming a replica' } as const;
      await this.shared.coordinator.exclusivelySoon(change, () => this.#stepDown()).catch(unlessBusy);
    }
  }

  /** The other cluster may have been down or unreachable when this node started. */
  async #watchForRival(): Promise<void> {
    const { clock } = this.shared;
    let sightingCount = 0;
    while (this.#looksForRival) {
      await sleep(clock, LIMITS.heartbeatIntervalMs, this.#stopping.signal);
      const rival = await this.#findRival();
      sightingCount = rival === undefined ? 0 : sightingCount + 1;
      if (rival === undefined) continue;
      const mayWait = this.#mayResolveByFollow(rival) && sightingCount < SAME_BACKUP_POLLS;
      if (!mayWait) throw this.#secondPrimaryError(rival);
    }
  }

  async #findRival(): Promise<RivalCluster | undefined> {
    if (!this.#looksForRival) return undefined;
    const rival = await this.#rivals.find(this.shared.directory.current!.clusterId);
    // A replica may have joined during the search.
    return this.#looksForRival ? rival : undefined;
  }

  /** True while this node has peers or an arbiter, and is alone in the epoch that its restore has begun. */
  get #looksForRival(): boolean {
    const { node, directory, generation, role } = this.shared;
    if (isEnding(role.state) || (node.peers.length === 0 && node.arbiter === undefined)) return false;
    const epoch = generation.engine?.history.current;
    const isRestored = epoch !== undefined && epoch.number === directory.current?.firstEpochNumber;
    return isRestored && directory.identity.role === 'primary' && this.#isAlone;
  }

  /** A node can't see its peer's options. But the nodes of a cluster with `firstPrimary` don't use `follow`. */
  #mayResolveByFollow({ peer }: RivalCluster): boolean {
    if (peer === undefined || !this.#hasSameBackup(peer)) return false;
    const peerMayFollow = this.shared.node.firstPrimary === undefined && peer.members.length <= 1;
    return peerMayFollow || isRestoredWithFollow(this.shared);
  }

  /** Returns the state of the peer at `follow`, if it belongs to another running cluster. */
  async #findOtherCluster(): Promise<PeerState | undefined> {
    const { node, generation, coordinator } = this.shared;
    const { engine } = generation;
    const [peer] = (await coordinator.peers.askStates([node.follow!])).values();
    return peer !== undefined && runsOtherCluster(peer, engine?.clusterId) ? peer : undefined;
  }

  /**
   * A restore ends the backup's last epoch at the backup's last LSN. So in a cluster from the same backup,
   * that epoch ends with the same LSN and log checksum.
   */
  #hasSameBackup({ history }: PeerState): boolean {
    const backup = this.shared.directory.current!;
    const lastEpoch = backup.history.current;
    const theirs = lastEpoch === undefined ? undefined : history.find(lastEpoch.id);
    return theirs?.lastLsn === backup.base.lsn && theirs.endChain === backup.base.chain;
  }

  get #isLeading(): boolean {
    return this.shared.role.state === 'primary' && isRestoredWithFollow(this.shared);
  }

  /** Returns true if, since the restore, no replica has joined and no client has written anything. */
  get #isUnused(): boolean {
    const { directory, generation } = this.shared;
    return this.#isAlone && generation.engine!.wal.end.lsn === directory.current!.base.lsn + 1;
  }

  get #isAlone(): boolean {
    const { directory, members } = this.shared;
    return members.all.every(({ nodeId }) => nodeId === directory.identity.nodeId);
  }

  /**
   * Two restored primaries may poll each other, and only one should step down. So an unused node yields after
   * fewer sightings in a row. In a tie, the node with the greater cluster id does.
   */
  #sightingsBeforeYielding(other: PeerState): number {
    const hasGreaterId = this.shared.generation.engine!.clusterId > other.clusterId!;
    return (this.#isUnused ? 1 : 5) + (hasGreaterId ? 0 : 2);
  }

  async #stepDown(): Promise<void> {
    if (!this.#isLeading) return;
    if (!this.#isUnused) throw this.#twoPrimariesError();
    this.shared.role.apply('superseded');
    // `#becomeReplica` looks for writes in the log, and would overlook one that is still in progress.
    await this.shared.generation.untilIdle();
    await this.#becomeReplica();
    if (!isEnding(this.shared.role.state)) this.shared.role.apply('reseed');
  }

  /** Drops the restored data. Nothing is lost: the peer has the same backup, and this node is unused. */
  async #becomeReplica(): Promise<void> {
    if (!this.#isUnused) throw this.#twoPrimariesError();
    const { node, directory, members } = this.shared;
    const formerNodeId = directory.identity.nodeId;
    const reason = `${node.follow}, which follow names, was restored from the same backup`;
    await this.shared.generation.close(reason);
    await this.shared.idChange.takeNewId(reason);
    await this.shared.upstreamAddress.begin(node.follow!);
    await directory.dropCurrent();
    await members.remove(formerNodeId);
  }

  #twoPrimariesError(): ShiplogError {
    const { node, directory } = this.shared;
    return new ShiplogError(
      'bad-config',
      `this node and ${node.follow}, which follow names, were restored from the same backup as two ` +
        `clusters, and this one has writes or replicas of its own. To keep them, start it without follow; ` +
        `shiplog export then saves its keys. To make it a replica, move ${directory.path} aside`,
    );
  }

  #secondPrimaryError({ clusterId, evidence }: RivalCluster): ShiplogError {
    const { path } = this.shared.directory;
    return new ShiplogError(
      'bad-config',
      `this node would be a second primary: ${path} holds a restored backup, which makes a new cluster, ` +
        `but cluster ${clusterId} still runs (${evidence}). To make this node a replica of that cluster, ` +
        `move ${path} aside. To go back to the backup, stop all nodes of that cluster first. ` +
        'To read or export the restored data, start it on another port, without peers, arbiter and archive',
    );
  }

  #unrelatedClusterError(): ShiplogError {
    const { node, directory } = this.shared;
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
