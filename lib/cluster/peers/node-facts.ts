/** Gives failover a read-only view of the local node. */
import { LIMITS } from '../../base/limits.ts';
import type { AckLevel } from '../../protocol/ack-level.ts';
import { EpochHistory } from '../../protocol/epoch-history.ts';
import type { EpochEndOperation } from '../../protocol/operation.ts';
import type { DataDirectory } from '../../storage/directory/data-directory.ts';
import type { ReplicaRoleName } from '../../storage/directory/identity.ts';
import type { ClusterTime } from '../../storage/table/expiry/cluster-time.ts';
import type { FailoverReport } from '../record/failover-report.ts';
import type { ClusterOptions } from '../cluster-options.ts';
import type { CurrentGeneration } from '../current-generation.ts';
import type { MemberList } from '../membership/member-list.ts';
import type { Follower } from '../membership/follower.ts';
import type { UpstreamAddress } from '../replication/upstream-address.ts';
import type { UpstreamLink } from '../replication/upstream-link.ts';
import { type RoleState, servesReads } from '../role-machine.ts';
import type { Role } from '../role.ts';
import type { FoundingFacts } from './mistaken-founding.ts';
import type { PeerState } from './peer-state.ts';
import { type Term, termOf } from './term.ts';
import type { VoteBook } from '../votes/vote-book.ts';
import type { ReplacementApi } from './replacement-api.ts';

export interface NodeFactsOptions {
  readonly node: ClusterOptions & Pick<FoundingFacts, 'isNewCluster'>;
  readonly directory: Pick<DataDirectory, 'identity' | 'isCopy' | 'current'>;
  readonly members: Pick<MemberList, 'all' | 'formerUrls'>;
  readonly book: VoteBook;
  readonly time: ClusterTime;
  readonly role: Pick<Role, 'state'>;
  readonly generation: Pick<CurrentGeneration, 'engine' | 'downstream'>;
  readonly upstream: Pick<
    UpstreamLink,
    'status' | 'isFollowingPrimary' | 'silentMs' | 'isQuiet' | 'lastInStep'
  >;
  readonly upstreamAddress: Pick<UpstreamAddress, 'url'>;
  readonly replacement: Pick<ReplacementApi, 'own'>;
  readonly defaultAck: () => AckLevel;
  /** Returns undefined if this node has no arbiter. */
  readonly failoverReport: () => FailoverReport | undefined;
  readonly isArchiveContested: () => boolean;
}

export class NodeFacts {
  /**
   * This node's URL before its last restart, if it has changed. If the data directory is a copy, the original
   * may still be running there.
   */
  readonly formerUrl: string | undefined;
  readonly #options: NodeFactsOptions;
  readonly #startedMs: number;
  /** The monotonic time at which this process started, if it found no data. */
  readonly #emptyMs: number;

  constructor(options: NodeFactsOptions) {
    const { node, members } = options;
    this.#options = options;
    this.#startedMs = node.environment.clock.wallMs();
    this.#emptyMs = options.directory.current
      ? Number.NEGATIVE_INFINITY
      : node.environment.clock.monotonicMs();
    this.formerUrl = members.all.find(
      ({ nodeId, url }) => nodeId === this.nodeId && url !== node.advertiseUrl,
    )?.url;
  }

  get nodeId(): string {
    return this.#options.directory.identity.nodeId;
  }

  /** True if this primary can't archive in its epoch, because another primary has used the archive. */
  get isArchiveContested(): boolean {
    return this.#options.isArchiveContested();
  }

  get state(): RoleState {
    return this.#options.role.state;
  }

  get clusterId(): string | null {
    const { replacement, generation } = this.#options;
    return replacement.own?.clusterId ?? generation.engine?.clusterId ?? null;
  }

  /** Returns the state that this node reports to its peers. */
  peerState(): PeerState {
    const { node, directory, members, book, time, generation, upstream, replacement } = this.#options;
    const { engine } = generation;
    const { own } = replacement;
    const copiedMs = directory.isCopy ? this.#startedMs : directory.identity.copiedMs;
    const failover = this.#options.failoverReport();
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
    const { node, members } = this.#options;
    return {
      isNewCluster: node.isNewCluster,
      emptyAgoMs: node.environment.clock.monotonicMs() - this.#emptyMs,
      hasHadReplica: members.all.length > 1 || members.formerUrls.length > 0,
    };
  }

  /** The URLs at which to look for peers, besides those of the members. */
  get peerUrls(): readonly string[] {
    const { peers, follow } = this.#options.node;
    return [...peers, ...[follow, this.formerUrl].filter((url) => url !== undefined)];
  }

  get formerMemberUrls(): readonly string[] {
    return this.#options.members.formerUrls;
  }

  /** The level of a write without `ack`, by this node's configuration. */
  get defaultAck(): AckLevel {
    return this.#options.defaultAck();
  }

  // ——— the log and the table ———

  /** The last record of the log, if that is an epoch-end record. */
  get ended(): EpochEndOperation | undefined {
    return this.#options.generation.engine?.wal.ended;
  }

  /** The LSN through which a follower may have this node's log. It includes a group that was streamed early. */
  get streamedLsn(): number {
    return this.#options.generation.engine?.wal.streamedLsn ?? 0;
  }

  get term(): Term {
    return termOf(this.#options.directory.identity);
  }

  /** Null if this node is not fenced, or only followed another cluster by mistake. */
  get fenceReason(): string | null {
    const { fence } = this.#options.directory.identity;
    return fence === null || fence.isForeign === true ? null : fence.reason;
  }

  /** True if this node's log has the same epochs as the primary's, but different content. */
  get isDamaged(): boolean {
    return this.#options.directory.identity.fence?.isDamage === true;
  }

  /** Says why this node's table as a whole can't be trusted, if so. */
  get tableDamage(): string | null {
    return this.#options.generation.engine?.tableHealth.distrust ?? null;
  }

  // ——— the upstream ———

  get upstreamUrl(): string | null {
    return this.#options.upstreamAddress.url;
  }

  /** What this node is while it is a replica. A primary counts as a member. */
  get replicaRole(): ReplicaRoleName {
    return this.#options.directory.identity.replicaRole ?? 'member';
  }

  /** True if this replica should look for another upstream. */
  get isUpstreamLost(): boolean {
    const { status, silentMs } = this.#options.upstream;
    // A read replica loses nothing by moving, and its reads fail until it has. But an upstream that is
    // connected may only be waiting for a failover.
    const isHurried = this.replicaRole === 'read-replica' && status?.isConnected !== true;
    return this.isLeftBehind || silentMs >= (isHurried ? LIMITS.primarySilentMs : LIMITS.peerSilentMs);
  }

  /** True if this replica should follow the primary directly, but its upstream has become a replica. */
  get isLeftBehind(): boolean {
    const path = this.#options.upstream.status?.heartbeat?.path;
    return (
      this.state === 'following' && this.replicaRole === 'member' && path !== undefined && path.length > 1
    );
  }

  /** The time since the primary's last sign of life, even a relayed one. Infinity without a stream. */
  upstreamSilentMs(): number {
    return this.#options.upstream.silentMs;
  }

  /**
   * True if the upstream has only just gone silent: the next renewal of the lease is overdue, but the last
   * one is at most a few seconds old.
   */
  isUpstreamQuiet(): boolean {
    return this.#options.upstream.isQuiet;
  }

  // ——— the followers ———

  /**
   * The ids of the replicas that may be holders. Null unless this node is a primary that a leader record
   * binds.
   */
  get recordedIds(): readonly string[] | null {
    return this.#options.generation.downstream?.leases.recordedIds ?? null;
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
    return this.#options.generation.downstream?.followers.all.find((follower) => follower.nodeId === nodeId);
  }
}
