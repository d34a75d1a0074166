/** Gives failover a read-only view of the local node. */
import { LIMITS } from '../../base/limits.ts';
import type { AckLevel } from '../../protocol/ack-level.ts';
import { EpochHistory } from '../../protocol/epoch-history.ts';
import type { EpochEndOperation } from '../../protocol/operation.ts';
import type { ReplicaRoleName } from '../../storage/directory/identity.ts';
import { Component } from '../component.ts';
import type { NodeState } from '../node-state.ts';
import type { FailoverReport } from '../record/failover-report.ts';
import type { Follower } from '../membership/follower.ts';
import { type RoleState, servesReads } from '../role-machine.ts';
import type { FoundingFacts } from './mistaken-founding.ts';
import type { PeerState } from './peer-state.ts';
import { type Term, termOf } from './term.ts';
import type { ReplacementApi } from './replacement-api.ts';

interface NodeFactsDependencies extends NodeState {
  readonly replacement: Pick<ReplacementApi, 'own'>;
  readonly defaultAck: () => AckLevel;
  /** Returns undefined if this node has no arbiter. */
  readonly failoverReport: () => FailoverReport | undefined;
  readonly isArchiveContested: () => boolean;
}

export class NodeFacts extends Component<NodeFactsDependencies> {
  /**
   * This node's URL before its last restart, if it has changed. If the data directory is a copy, the original
   * may still be running there.
   */
  readonly formerUrl: string | undefined;
  readonly #startedMs: number;
  /** The monotonic time at which this process started, if it found no data. */
  readonly #emptyMs: number;

  constructor(shared: NodeFactsDependencies) {
    super(shared);
    const { node, clock, members } = shared;
    this.#startedMs = clock.wallMs();
    this.#emptyMs = shared.directory.current ? Number.NEGATIVE_INFINITY : clock.monotonicMs();
    this.formerUrl = members.all.find(
      ({ nodeId, url }) => nodeId === this.nodeId && url !== node.advertiseUrl,
    )?.url;
  }

  get nodeId(): string {
    return this.shared.directory.identity.nodeId;
  }

  /** True if this primary can't archive in its epoch, because another primary has used the archive. */
  get isArchiveContested(): boolean {
    return this.shared.isArchiveContested();
  }

  get state(): RoleState {
    return this.shared.role.state;
  }

  get clusterId(): string | null {
    const { replacement, generation } = this.shared;
    return replacement.own?.clusterId ?? generation.engine?.clusterId ?? null;
  }

  /** Returns the state that this node reports to its peers. */
  peerState(): PeerState {
    const { node, directory, members, book, time, generation, upstream, replacement } = this.shared;
    const { engine } = generation;
    const { own } = replacement;
    const copiedMs = directory.isCopy ? this.#startedMs : directory.identity.copiedMs;
    const failover = this.shared.failoverReport();
    const history = own?.history ?? engine?.history ?? EpochHistory.EMPTY;
    const { lastInStep } = upstream;
    return {
      nodeId: this.nodeId,
      name: node.name,
      url: node.advertiseUrl,
      state: this.state,
      clusterId: this.clusterId,
      history,
      end: own?.end ?? engine?.wal.end ?? { lsn: 0, chain: 0 },
      isEnded: this.ended !== undefined,
      isReady: engine !== undefined && servesReads(this.state),
      isFollowing: upstream.isFollowingPrimary,
      promises: book.votes,
      promisedMax: book.numberMax,
      heard: book.announced,
      ...(lastInStep && lastInStep.epoch.id === history.current?.id && { inStepAtMs: lastInStep.wallMs }),
      members: members.all,
      startedMs: this.#startedMs,
      ...(copiedMs !== undefined && { copiedMs }),
      ...(engine !== undefined && time.isKnown && { timeMs: time.nowMs() }),
      ...(failover !== undefined && { failover }),
    };
  }

  get founding(): FoundingFacts {
    const { node, clock, members } = this.shared;
    return {
      isNewCluster: node.isNewCluster,
      emptyAgoMs: clock.monotonicMs() - this.#emptyMs,
      hasHadReplica: members.all.length > 1 || members.formerUrls.length > 0,
    };
  }

  /** The URLs at which to look for peers, besides those of the members. */
  get peerUrls(): readonly string[] {
    const { peers, follow } = this.shared.node;
    return [...peers, ...[follow, this.formerUrl].filter((url) => url !== undefined)];
  }

  get formerMemberUrls(): readonly string[] {
    return this.shared.members.formerUrls;
  }

  /** The level of a write without `ack`, by this node's configuration. */
  get defaultAck(): AckLevel {
    return this.shared.defaultAck();
  }

  // ——— the log and the table ———

  /** The last record of the log, if that is an epoch-end record. */
  get ended(): EpochEndOperation | undefined {
    return this.shared.generation.engine?.wal.ended;
  }

  /** The LSN through which a follower may have this node's log. It includes a group that was streamed early. */
  get streamedLsn(): number {
    return this.shared.generation.engine?.wal.streamedLsn ?? 0;
  }

  get term(): Term {
    return termOf(this.shared.directory.identity);
  }

  /** Null if this node is not fenced, or only followed another cluster by mistake. */
  get fenceReason(): string | null {
    const { fence } = this.shared.directory.identity;
    return fence === null || fence.isForeign === true ? null : fence.reason;
  }

  /** True if this node's log has the same epochs as the primary's, but different content. */
  get isDamaged(): boolean {
    return this.shared.directory.identity.fence?.isDamage === true;
  }

  /** Says why this node's table as a whole can't be trusted, if so. */
  get tableDamage(): string | null {
    return this.shared.generation.engine?.tableHealth.distrust ?? null;
  }

  // ——— the upstream ———

  get upstreamUrl(): string | null {
    return this.shared.upstreamAddress.url;
  }

  /** What this node is while it is a replica. A primary counts as a member. */
  get replicaRole(): ReplicaRoleName {
    return this.shared.directory.identity.replicaRole ?? 'member';
  }

  /** True if this replica should look for another upstream. */
  get isUpstreamLost(): boolean {
    const { status, silentMs } = this.shared.upstream;
    // A read replica loses nothing by moving, and its reads fail until it has. But an upstream that is
    // connected may only be waiting for a failover.
    const isHurried = this.replicaRole === 'read-replica' && status?.isConnected !== true;
    return this.isLeftBehind || silentMs >= (isHurried ? LIMITS.primarySilentMs : LIMITS.peerSilentMs);
  }

  /** True if this replica should follow the primary directly, but its upstream has become a replica. */
  get isLeftBehind(): boolean {
    const path = this.shared.upstream.status?.heartbeat?.path;
    return (
      this.state === 'following' && this.replicaRole === 'member' && path !== undefined && path.length > 1
    );
  }

  /** The time since the primary's last sign of life, even a relayed one. Infinity without a stream. */
  upstreamSilentMs(): number {
    return this.shared.upstream.silentMs;
  }

  /**
   * True if the upstream has only just gone silent: the next renewal of the lease is overdue, but the last
   * one is at most a few seconds old.
   */
  isUpstreamQuiet(): boolean {
    return this.shared.upstream.isQuiet;
  }

  // ——— the followers ———

  /**
   * The ids of the replicas that may be holders. Null unless this node is a primary that a leader record
   * binds.
   */
  get recordedIds(): readonly string[] | null {
    return this.shared.generation.downstream?.leases.recordedIds ?? null;
  }

  isStreamingTo(nodeId: string): boolean {
    const follower = this.#follower(nodeId);
    return follower !== undefined && follower.streamId !== null;
  }

  /** The follower's durable LSN, or null if the follower is unknown. */
  confirmedLsn(nodeId: string): number | null {
    return this.#follower(nodeId)?.durableLsn ?? null;
  }

  #follower(nodeId: string): Follower | undefined {
    return this.shared.generation.downstream?.followers.all.find((follower) => follower.nodeId === nodeId);
  }
}
