/** Gives failover a read-only view of the local node. Nothing in this file changes any state. */
import { EpochHistory } from '../../protocol/epoch-history.ts';
import type { EpochEndOperation } from '../../protocol/operation.ts';
import { WRITE_KINDS } from '../../protocol/write-level.ts';
import type { DataDirectory } from '../../storage/directory/data-directory.ts';
import type { ClusterTime } from '../../storage/table/cluster-time.ts';
import type { FailoverReport } from '../record/failover-report.ts';
import type { ClusterOptions } from '../cluster-options.ts';
import type { CurrentGeneration } from '../current-generation.ts';
import type { MemberList } from '../membership/member-list.ts';
import type { Follower } from '../membership/follower.ts';
import type { UpstreamAddress } from '../replication/upstream-address.ts';
import type { UpstreamLink } from '../replication/upstream-link.ts';
import { type RoleState, servesReads } from '../role-machine.ts';
import type { Role } from '../role.ts';
import type { PeerState } from './peer-state.ts';
import { type Term, termOf } from './term.ts';
import type { VoteBook } from './vote-book.ts';
import type { ReplacementApi } from './replacement-api.ts';

export interface NodeFactsOptions {
  readonly node: ClusterOptions;
  readonly directory: Pick<DataDirectory, 'identity' | 'isCopy'>;
  readonly members: Pick<MemberList, 'all' | 'formerUrls'>;
  readonly book: VoteBook;
  readonly time: ClusterTime;
  readonly role: Pick<Role, 'state'>;
  readonly generation: Pick<CurrentGeneration, 'engine' | 'downstream'>;
  readonly upstream: Pick<UpstreamLink, 'status' | 'isFollowingPrimary' | 'silentMs' | 'isQuiet'>;
  readonly upstreamAddress: Pick<UpstreamAddress, 'url'>;
  readonly replacement: Pick<ReplacementApi, 'own'>;
  readonly keepsStep: () => boolean;
  /** Returns this node's view of automatic failover, or undefined if it has no arbiter. */
  readonly failoverReport: () => FailoverReport | undefined;
  readonly isArchiveContested: () => boolean;
}

export class NodeFacts {
  /**
   * The URL that this node had before its last restart, if the URL has changed. If this node runs on a copied
   * data directory, the original node may still be running at that URL.
   */
  readonly formerUrl: string | undefined;
  readonly #options: NodeFactsOptions;
  readonly #startedMs: number;

  constructor(options: NodeFactsOptions) {
    const { node, members } = options;
    this.#options = options;
    this.#startedMs = node.environment.clock.wallMs();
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
    return {
      nodeId: this.nodeId,
      name: node.name,
      url: node.advertiseUrl,
      state: this.state,
      clusterId: this.clusterId,
      history: own?.history ?? engine?.history ?? EpochHistory.EMPTY,
      end: own?.end ?? engine?.wal.end ?? { lsn: 0, chain: 0 },
      isEnded: this.ended !== undefined,
      isReady: engine !== undefined && servesReads(this.state),
      isFollowing: upstream.isFollowingPrimary,
      promises: book.votes,
      promisedMax: book.numberMax,
      heard: book.announced,
      members: members.all,
      startedMs: this.#startedMs,
      ...(copiedMs !== undefined && { copiedMs }),
      ...(engine !== undefined &&
        engine.table.writeLevel >= WRITE_KINDS.expiry.level &&
        time.isKnown && { timeMs: time.nowMs() }),
      ...(failover !== undefined && { failover }),
    };
  }

  /**
   * Returns extra URLs at which to look for peers, besides the member list:
   *
   * - the URLs in the options `peers` and `follow`
   * - the URL that this node had before its last restart, where a clone of it may be running
   */
  get peerUrls(): readonly string[] {
    const { peers, follow } = this.#options.node;
    return [...peers, ...[follow, this.formerUrl].filter((url) => url !== undefined)];
  }

  /** The URLs of the nodes that have left this node's member list. */
  get formerMemberUrls(): readonly string[] {
    return this.#options.members.formerUrls;
  }

  /**
   * Returns true if this node is configured for `ack=step`. At that ack level, a write waits until every
   * replica with a read lease has applied the write. A read lease is a time-limited right to serve up-to-date
   * reads.
   */
  get keepsStep(): boolean {
    return this.#options.keepsStep();
  }

  // ——— the log and the table ———

  /** Returns the last record of the log if that is an epoch-end record. */
  get ended(): EpochEndOperation | undefined {
    return this.#options.generation.engine?.wal.ended;
  }

  /** The LSN through which a follower may have this node's log. It includes a group that was streamed early. */
  get streamedLsn(): number {
    return this.#options.generation.engine?.wal.streamedLsn ?? 0;
  }

  /** Returns the first and last epoch of this node's latest unbroken period as the primary. */
  get term(): Term {
    return termOf(this.#options.directory.identity);
  }

  /** Null if this node is not fenced, or only followed another cluster by mistake. */
  get fenceReason(): string | null {
    const { fence } = this.#options.directory.identity;
    return fence === null || fence.isForeign === true ? null : fence.reason;
  }

  /**
   * Returns true if this node's log has the same epochs as the primary's, but different content. One of the
   * two logs must then be damaged.
   */
  get isDamaged(): boolean {
    return this.#options.directory.identity.fence?.isDamage === true;
  }

  /** Describes the damage that a check has found in this node's table, or returns null if none is known. */
  get tableDamage(): string | null {
    const finding = this.#options.generation.engine?.tableHealth.finding;
    return finding?.isSound === false ? finding.reason : null;
  }

  // ——— the upstream ———

  get upstreamUrl(): string | null {
    return this.#options.upstreamAddress.url;
  }

  /**
   * Returns true if this replica moves to the new primary after a failover. Returns false if it stays with
   * the replica that the operator chose as its upstream.
   */
  get followsPrimary(): boolean {
    return this.#options.directory.identity.followsPrimary;
  }

  /**
   * Returns true if this replica is meant to follow the primary directly, but the node that it follows has
   * become a replica. This replica must then switch to the new primary.
   */
  get isLeftBehind(): boolean {
    const path = this.#options.upstream.status?.heartbeat?.path;
    return this.state === 'following' && this.followsPrimary && path !== undefined && path.length > 1;
  }

  /**
   * Returns the time since this replica last received a sign of life from the primary, directly or through
   * another replica. Returns Infinity if there is no replication stream.
   */
  upstreamSilentMs(): number {
    return this.#options.upstream.silentMs;
  }

  /**
   * Returns true if the node that this replica follows has only just gone silent: the next lease renewal from
   * that node is overdue, but the last renewal is at most a few seconds old.
   */
  isUpstreamQuiet(): boolean {
    return this.#options.upstream.isQuiet;
  }

  // ——— the followers ———

  /**
   * Returns the ids of the replicas that the leader record may name as holders. It is null unless this
   * node is a primary that a record binds.
   */
  get recordedIds(): readonly string[] | null {
    return this.#options.generation.downstream?.leases.recordedIds ?? null;
  }

  isStreamingTo(nodeId: string): boolean {
    const follower = this.#follower(nodeId);
    return follower !== undefined && follower.streamId !== null;
  }

  /** Returns the LSN that the follower last confirmed as durable, or null if the follower is unknown. */
  confirmedLsn(nodeId: string): number | null {
    return this.#follower(nodeId)?.durableLsn ?? null;
  }

  #follower(nodeId: string): Follower | undefined {
    return this.#options.generation.downstream?.followers.all.find((follower) => follower.nodeId === nodeId);
  }
}
