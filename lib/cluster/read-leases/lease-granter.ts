/**
 * The primary's side of `ack=step`: grants leases to replicas that keep up, and tracks the LSN that all lease
 * holders have applied. `step-lease.ts` describes the protocol.
 */
import { LIMITS } from '../../base/limits.ts';
import type { Clock } from '../../env/time/clock.ts';
import type { Wal } from '../../storage/wal/wal.ts';
import type { MemberList } from '../membership/member-list.ts';
import type { Membership } from '../membership/membership.ts';
import type { FollowerTable } from '../membership/follower-table.ts';
import type { Confirmation, Follower } from '../membership/follower.ts';
import type { HolderFence } from './holder-fence.ts';
import { HolderGrace } from './holder-grace.ts';
import { type ReplicaLink, leaseLengthMs } from './lease-length.ts';
import type { LongLeases } from './long-leases.ts';
import { OwnStalls, SAMPLE_INTERVAL_MS } from './own-stalls.ts';
import { PossibleSuccessors } from './possible-successors.ts';
import { GrantedLeases, LEASE_MS, RELEASE_REQUEST, type StepGrant, UNREACHABLE_LSN } from './step-lease.ts';
import { FIXED_HOLDER_LAG_MS_MAX, type StepPace } from './step-pace.ts';

/** The part of a follower's log stream that carries lease messages. */
export interface LeaseStream {
  readonly nodeId: string | undefined;
  /** Says whether the replica is fast enough to serve up-to-date reads. */
  readonly readerPace: StepPace;
  /** Says whether the replica is fast enough to stay in the leader record. */
  readonly holderPace: StepPace;
  readonly link: ReplicaLink;
  /** The monotonic time at which the next heartbeat is due. */
  heartbeatDueMs: number;
  /** The primary's reply to a lease request, while that reply waits to be sent on this stream. */
  pendingGrant: StepGrant | undefined;
  /** The value of `LeaseGranter.minAppliedLsn` that was last sent to the replica. */
  readonly announcedLsn: number;
  /** The value of `LeaseGranter.sharedHeldLsn` that was sent with it. */
  readonly announcedHeldLsn: number | undefined;
  /** Wakes the stream's send loop. */
  wake(): void;
}

export interface LeaseGranterOptions {
  readonly wal: Pick<Wal, 'end' | 'ended' | 'history'>;
  readonly clock: Clock;
  readonly members: Pick<MemberList, 'all'>;
  readonly membership: Pick<Membership, 'others' | 'confirmedMembers'>;
  readonly followers: Pick<FollowerTable, 'get'>;
  readonly streams: () => Iterable<LeaseStream>;
  /** Returns true if this node is the primary and is configured to grant leases. */
  readonly keepsStep: () => boolean;
  /** Asks the other members whether one of them has become the primary. Resolves soon, and never rejects. */
  readonly askMembers: () => Promise<void>;
  /** Called after each confirmation, and whenever the lease holders may have changed. */
  readonly onConfirmed: () => void;
  /** Returns true if this node's stored role is that of the primary. */
  readonly isPrimary: () => boolean;
  /** Returns the demands of automatic failover, or undefined if this node has no arbiter. */
  readonly fence?: () => HolderFence | undefined;
  /** This is present if the node has an arbiter. */
  readonly longLeases?: LongLeases | undefined;
  /** Returns true while this node prepares to end its epoch. */
  readonly isHandingOver?: () => boolean;
  readonly failoverAfterMs?: number | undefined;
  /** Returns true if the answer to a write is waiting for replicas. */
  readonly hasWaitingWrites?: () => boolean;
}

export class LeaseGranter {
  readonly successors: PossibleSuccessors;
  readonly #options: LeaseGranterOptions;
  readonly #leases: GrantedLeases;
  readonly #stalls: OwnStalls;
  readonly #grace: HolderGrace;
  /** The holders whose last grant was unusable because they are late. */
  readonly #lateIds = new Set<string>();
  /** The monotonic time at which a fresh read last waited for this node to be in step. */
  #readWaitedMs = Number.NEGATIVE_INFINITY;
  /** The length of lease that the links call for. */
  #leaseMs = LEASE_MS;
  #minAppliedLsn = Number.POSITIVE_INFINITY;
  /** True if this node has asked the members who the primary is, since the last lease ended. */
  #hasCheckedRole = false;
  #isCheckingRole = false;
  #isClosed = false;

  constructor(options: LeaseGranterOptions) {
    this.#options = options;
    this.successors = new PossibleSuccessors(options);
    this.#leases = new GrantedLeases(options.clock, () => this.#noteEnded());
    this.#stalls = new OwnStalls(options.clock);
    this.#grace = new HolderGrace({
      clock: options.clock,
      stalls: this.#stalls,
      failoverAfterMs: options.failoverAfterMs ?? LIMITS.failoverAfterMs,
      fence: () => (this.recordedIds === null ? undefined : options.fence!()),
      isWaitedFor: (nodeId) => this.#isWaitedFor(nodeId),
      onUnmuted: () => this.#sendHeartbeats(),
    });
    this.presumeLeases();
  }

  /**
   * The LSN through which every lease holder has applied the log, and so has every holder in the arbiter's
   * leader record. Special values:
   * - -1: the LSN is not known yet.
   * - Infinity: there is no replica to wait for.
   */
  get minAppliedLsn(): number {
    return this.#minAppliedLsn;
  }

  /**
   * True if this node is certainly still the primary. There are two ways to be certain:
   * - This node is the only member.
   * - A replica has recently confirmed a lease that this node granted.
   *
   * With an arbiter, any holder in its leader record may take over. So each of them must have confirmed a
   * lease.
   *
   * If false, another node may have taken over and acknowledged writes.
   */
  get isFollowed(): boolean {
    const { recordedIds } = this;
    if (recordedIds !== null) return this.#areAllFollowing(recordedIds);
    return this.#options.members.all.length <= 1 || this.#leases.isFollowed;
  }

  /**
   * The ids of the replicas that the leader record may name as holders, or null if no record binds this
   * node.
   */
  get recordedIds(): readonly string[] | null {
    const ids = this.#options.fence?.()?.ids ?? null;
    return ids !== null && this.#options.isPrimary() ? ids : null;
  }

  /** True if a holder in the leader record may have taken over. */
  get mayBeReplaced(): boolean {
    return this.recordedIds !== null && !this.isFollowed;
  }

  /**
   * The LSN through which every holder in the leader record has the log, so that no automatic failover
   * discards it. It is Infinity if no replica is a holder, and -1 until all are known to have this epoch.
   */
  get holdersLsn(): number {
    return this.#keptLsnOf(this.recordedIds ?? []);
  }

  /** The LSN that every holder has applied, in whichever epoch, or Infinity if a holder's position is not known. */
  get replicatedLsn(): number {
    const lsn = this.#appliedLsnOf(this.recordedIds ?? []);
    return lsn < 0 ? Number.POSITIVE_INFINITY : lsn;
  }

  /** This is `holdersLsn` for the replicas. It is undefined if no failover can discard a replica's log. */
  get sharedHeldLsn(): number | undefined {
    const lsn = this.holdersLsn;
    return this.#options.members.all.length > 2 && Number.isFinite(lsn) ? lsn : undefined;
  }

  /** True if this node must send neither heartbeats nor grants, so that a replica takes over. */
  get isMuted(): boolean {
    return this.recordedIds !== null && this.#options.fence!()!.isMuted;
  }

  isFollowedBy(nodeId: string): boolean {
    return this.#leases.isFollowedBy(nodeId);
  }

  /** True if this replica, should it take over, would wait out all leases that this node has granted. */
  isOutwaitedBy(nodeId: string): boolean {
    return this.#leases.isOutwaitedBy(nodeId, this.leftMsMax);
  }

  /** No lease that this node knows of lasts longer than this from now. It is at least `LEASE_MS`. */
  get leftMsMax(): number {
    return Math.max(LEASE_MS, this.#options.longLeases?.leftMs ?? 0);
  }

  /** True if the replica has a lease, even one that it can't use for reads. */
  hasLease(nodeId: string): boolean {
    return this.#leases.holders.includes(nodeId);
  }

  isInStep(nodeId: string): boolean {
    return this.hasLease(nodeId) && !this.#lateIds.has(nodeId);
  }

  /**
   * True if the primary does not expect to go on with this replica: it has neither a lease nor a grace. While
   * the primary is muted, no grace helps a write, but the grace is back when the mute ends.
   */
  isGone(nodeId: string): boolean {
    return !this.hasLease(nodeId) && (!this.#grace.covers(nodeId) || this.isMuted);
  }

  /** Call this again and again while a fresh read waits for this node to be in step. */
  noteWaitingRead(): void {
    this.#readWaitedMs = this.#options.clock.monotonicMs();
    this.#grace.noteWaiter();
  }

  /** Call this when log is sent to a follower, whose lag counts from then on. */
  noteSent(): void {
    this.#grace.noteWaiter();
  }

  /**
   * Returns true if this replica must be sent the current `minAppliedLsn`, for which its reads wait. In a
   * cluster of two it never must, because no other replica has a lease.
   *
   * With an arbiter, replicas without a lease are told too, because the message also carries `sharedHeldLsn`.
   * That LSN changes by itself when the first holder joins, and a replica must know it before the next write.
   */
  mustAnnounce({ nodeId, announcedLsn, announcedHeldLsn }: LeaseStream): boolean {
    return (
      this.#options.members.all.length > 2 &&
      (announcedLsn !== this.#minAppliedLsn || announcedHeldLsn !== this.sharedHeldLsn) &&
      nodeId !== undefined &&
      (this.recordedIds !== null ||
        (this.#minAppliedLsn !== Number.POSITIVE_INFINITY && this.hasLease(nodeId)))
    );
  }

  /**
   * Assumes that every disconnected member holds a lease. After a restart or a promotion, this node can't
   * know which replicas still serve reads under an earlier one.
   */
  presumeLeases(): void {
    const { keepsStep, membership, followers } = this.#options;
    for (const { nodeId } of keepsStep() ? membership.others : []) {
      if (followers.get(nodeId)?.streamId == null) this.#leases.presume(nodeId, this.leftMsMax);
      this.#grace.renew(nodeId, this.leftMsMax);
    }
    this.#grace.watch();
    this.#updateMinAppliedLsn();
  }

  /** Call this for each confirmation, before it is stored in the follower table. */
  notePace(follower: Follower, stream: LeaseStream): void {
    const nowMs = this.#options.clock.monotonicMs();
    const lagMs = this.#lagMs(stream, follower, follower.awaitedLsn);
    stream.readerPace.noteLag(follower, lagMs, nowMs);
    stream.holderPace.noteLag(follower, lagMs, nowMs);
  }

  /** Handles the lease fields of a confirmation, which must already be in the follower table. */
  noteConfirmation(nodeId: string, stream: LeaseStream, confirmation: Confirmation): void {
    const { leaseRequest, receivedGrant, leaseMsMax = LEASE_MS, echoMs } = confirmation;
    if (echoMs !== undefined) stream.link.noteRoundTrip(this.#options.clock.monotonicMs() - echoMs);
    if (receivedGrant !== undefined) this.#leases.noteReceived(nodeId, receivedGrant);
    if (leaseRequest !== undefined) {
      stream.link.leaseMsMax = leaseMsMax;
      this.#handleRequest(leaseRequest, nodeId, stream);
    }
    this.publish();
  }

  /**
   * Ends the lease of a replica that has connected again. A holder in the leader record keeps its lease,
   * so that it has time to renew it before it is removed from the record.
   */
  revoke(nodeId: string): void {
    if (this.recordedIds?.includes(nodeId) !== true) this.#leases.end(nodeId);
  }

  /** Ends a replica's lease early. This is only safe if the replica has already stopped relying on it. */
  end(nodeId: string): void {
    this.#leases.end(nodeId);
    this.#grace.end(nodeId);
    this.#noteEnded();
  }

  /** Recomputes `minAppliedLsn`, and passes the news on to the replicas' streams and to waiting writes. */
  publish(): void {
    this.#grace.watch();
    this.#updateMinAppliedLsn();
    for (const stream of this.#options.streams()) if (this.mustAnnounce(stream)) stream.wake();
    this.#options.onConfirmed();
  }

  close(): void {
    this.#isClosed = true;
    this.#leases.close();
    this.#grace.close();
  }

  #handleRequest(request: number, nodeId: string, stream: LeaseStream): void {
    const { wal, clock, membership, keepsStep } = this.#options;
    if (request === RELEASE_REQUEST) {
      this.#leases.end(nodeId);
      this.#grace.renew(nodeId, 0);
      this.successors.noteRelease(nodeId);
      this.#options.fence?.()?.leaseEnds.fire();
      // The replica waits for this reply before it disconnects, to be sure that its release has arrived.
      stream.pendingGrant = { ask: request, lsn: 0 };
      return stream.wake();
    }
    // The successor waits for one lease from the start of its epoch. A later grant would outlast that wait.
    if (wal.ended !== undefined) return;
    const counts = membership.confirmedMembers.some(
      (member) => member.nodeId === nodeId && member.durableLsn !== null,
    );
    if (!keepsStep() || !counts || this.isMuted) return;
    this.#leaseMs = this.#chooseLeaseMs();
    const pace = this.#judgePace(nodeId, stream);
    if (pace === 'too-slow') return;
    if (pace === 'late') this.#lateIds.add(nodeId);
    else this.#lateIds.delete(nodeId);
    const leaseMs = this.#leaseMsOf(stream);
    this.#options.fence?.()?.assertRule('reads', leaseMs <= (stream.link.leaseMsMax ?? LEASE_MS));
    const grant = { ask: request, lsn: wal.end.lsn, leaseMs: leaseMs === LEASE_MS ? undefined : leaseMs };
    this.#leases.grant(nodeId, grant);
    this.#grace.renew(nodeId, leaseMs);
    this.successors.noteGrant(nodeId);
    // A replica must not serve up-to-date reads if it is late, or if another holder may have taken over. It
    // still gets a grant, because confirming one is how it proves that it follows this node.
    const isUsable = pace === 'in-step' && this.#endsBeforeSuccessor(nodeId, leaseMs);
    stream.pendingGrant = isUsable ? grant : { ...grant, lsn: UNREACHABLE_LSN };
    stream.readerPace.noteGrant(clock.monotonicMs());
    stream.holderPace.noteGrant(clock.monotonicMs());
    stream.wake();
  }

  #chooseLeaseMs(): number {
    const { longLeases, streams, followers } = this.#options;
    if (longLeases === undefined || this.recordedIds === null) return LEASE_MS;
    const links = [...streams()]
      .filter(({ nodeId }) => nodeId !== undefined && followers.get(nodeId)?.neverTakesOver !== true)
      .map(({ link }) => link);
    const leaseMs = leaseLengthMs(links, longLeases.leaseMsMax);
    return longLeases.admit(leaseMs) ? leaseMs : LEASE_MS;
  }

  #leaseMsOf({ link }: LeaseStream): number {
    return Math.min(this.#leaseMs, link.leaseMsMax ?? LEASE_MS);
  }

  /** True if a lease that this replica gets now would end before another primary acknowledges a write. */
  #endsBeforeSuccessor(nodeId: string, leaseMs: number): boolean {
    const others = this.recordedIds?.filter((id) => id !== nodeId) ?? [];
    if (!this.#areAllFollowing(others)) return false;
    if (leaseMs === LEASE_MS) return true;
    return (
      this.#options.isHandingOver?.() !== true &&
      others.every((id) => this.#leases.isOutwaitedBy(id, leaseMs))
    );
  }

  #judgePace(nodeId: string, stream: LeaseStream): 'in-step' | 'late' | 'too-slow' {
    const { wal, followers, fence } = this.#options;
    const lagMs = this.#lagMs(stream, followers.get(nodeId)!, wal.end.lsn);
    if (stream.readerPace.allows(lagMs)) return 'in-step';
    if (this.recordedIds?.includes(nodeId) !== true) return 'too-slow';
    if (fence!()!.isFixed && lagMs <= FIXED_HOLDER_LAG_MS_MAX) return 'in-step';
    return stream.holderPace.allows(lagMs) ? 'late' : 'too-slow';
  }

  /** Returns the lag that is the follower's own fault, or 0 if it has applied `lsn`. */
  #lagMs(stream: LeaseStream, { appliedLsn, awaitedSinceMs }: Follower, lsn: number): number {
    if (appliedLsn >= lsn) return 0;
    // The limits of the lag grow by as much as the lease has grown.
    return this.#stalls.runningMsSince(awaitedSinceMs) - (this.#leaseMsOf(stream) - LEASE_MS);
  }

  #isWaitedFor(nodeId: string): boolean {
    const { wal, clock, hasWaitingWrites } = this.#options;
    return (
      this.#appliedLsnOf([nodeId]) < wal.end.lsn ||
      hasWaitingWrites?.() === true ||
      clock.monotonicMs() - this.#readWaitedMs <= SAMPLE_INTERVAL_MS ||
      // A silent holder keeps the other replicas out of step, and this node does not see their reads.
      this.#leases.holders.some((id) => id !== nodeId)
    );
  }

  #sendHeartbeats(): void {
    for (const stream of this.#options.streams()) {
      stream.heartbeatDueMs = 0;
      stream.wake();
    }
  }

  #areAllFollowing(nodeIds: readonly string[]): boolean {
    for (const nodeId of nodeIds) if (!this.#leases.isFollowedBy(nodeId)) return false;
    return true;
  }

  #noteEnded(): void {
    this.publish();
    this.#options.fence?.()?.leaseEnds.fire();
  }

  /**
   * If there are no leases, the replicas may have switched to a new primary while this node was frozen or cut
   * off. So this node asks the other members, and keeps writes waiting with an LSN of -1 until that check
   * ends.
   */
  #updateMinAppliedLsn(): void {
    const { followers, membership, keepsStep } = this.#options;
    const lsn = this.#leases.minAppliedLsn((nodeId) => followers.get(nodeId)?.appliedLsn ?? -1);
    const { recordedIds } = this;
    if (recordedIds !== null) {
      const acknowledgedLsn = Math.min(lsn, this.#heldLsn(recordedIds));
      this.#options.fence!()!.assertRule('acknowledge', acknowledgedLsn <= this.holdersLsn);
      this.#minAppliedLsn = acknowledgedLsn;
      return;
    }
    const isAlone = lsn === Number.POSITIVE_INFINITY && keepsStep() && membership.others.length > 0;
    this.#hasCheckedRole &&= isAlone;
    this.#minAppliedLsn = isAlone && !this.#hasCheckedRole ? -1 : lsn;
    if (isAlone && !this.#hasCheckedRole) void this.#checkRole();
  }

  /**
   * Returns the LSN that every holder in the leader record has synced and applied, with or without a
   * lease. A holder that takes over confirms nothing more, so this fences the primary without any clock.
   *
   * The result is -1 while a holder may have taken over. An answer such as 412 rests on writes that were
   * confirmed long ago, and must wait too.
   */
  #heldLsn(recordedIds: readonly string[]): number {
    return this.#areAllFollowing(recordedIds) ? this.#keptLsnOf(recordedIds) : -1;
  }

  /**
   * Returns the LSN that all these replicas keep for good, or -1 while one of them lacks this epoch. Such a
   * replica would still obey the primary of an epoch in between, and rewind earlier writes away.
   */
  #keptLsnOf(nodeIds: readonly string[]): number {
    const lsn = this.#appliedLsnOf(nodeIds);
    return lsn >= (this.#options.wal.history.current?.firstLsn ?? 0) ? lsn : -1;
  }

  /** Returns the LSN that all these replicas have applied, or -1 if one of them has not reported yet. */
  #appliedLsnOf(nodeIds: readonly string[]): number {
    let lsn = Number.POSITIVE_INFINITY;
    for (const nodeId of nodeIds) {
      lsn = Math.min(lsn, this.#options.followers.get(nodeId)?.appliedLsn ?? -1);
    }
    return lsn;
  }

  async #checkRole(): Promise<void> {
    if (this.#isCheckingRole) return;
    this.#isCheckingRole = true;
    await this.#options.askMembers();
    this.#isCheckingRole = false;
    this.#hasCheckedRole = true;
    if (!this.#isClosed) this.publish();
  }
}
