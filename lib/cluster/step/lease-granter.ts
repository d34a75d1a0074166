/**
 * The primary's side of `ack=step`: grants leases to replicas that keep up, and tracks the LSN that all lease
 * holders have applied. `step-lease.ts` describes the protocol.
 */
import type { Clock } from '../../env/time/clock.ts';
import type { Wal } from '../../storage/wal/wal.ts';
import type { MemberList } from '../membership/member-list.ts';
import type { Membership } from '../membership/membership.ts';
import type { Confirmation } from '../replication/confirmation.ts';
import type { FollowerTable } from '../replication/follower-table.ts';
import { GrantedLeases, RELEASE_REQUEST, type StepGrant } from './step-lease.ts';
import { STEP_LAG_MS_MAX, type StepPace } from './step-pace.ts';

/** The part of a follower's log stream that carries lease messages. */
export interface LeaseStream {
  readonly nodeId: string | undefined;
  readonly pace: StepPace;
  /** A lease grant that the sender has yet to write to this stream. */
  pendingGrant: StepGrant | undefined;
  /** The last value of `minAppliedLsn` (the LSN that all lease holders have applied) sent on this stream. */
  readonly announcedLsn: number;
  /** Wakes the stream's send loop, because there is something new to send. */
  wake(): void;
}

export interface LeaseGranterOptions {
  readonly wal: Pick<Wal, 'end'>;
  readonly clock: Clock;
  readonly members: Pick<MemberList, 'all'>;
  readonly membership: Pick<Membership, 'others' | 'confirmedMembers'>;
  readonly followers: Pick<FollowerTable, 'get' | 'lagMs'>;
  readonly streams: () => Iterable<LeaseStream>;
  /** Returns true if this node is the primary and is configured to grant leases. */
  readonly keepsStep: () => boolean;
  /** Asks the other members whether one of them has become the primary. Resolves soon, and never rejects. */
  readonly askMembers: () => Promise<void>;
  /** Is called after each confirmation, and whenever the set of lease holders may have changed. */
  readonly onConfirmed: () => void;
}

export class LeaseGranter {
  readonly #options: LeaseGranterOptions;
  readonly #leases: GrantedLeases;
  #minAppliedLsn = Number.POSITIVE_INFINITY;
  /**
   * True if no replica holds a lease any more, and this node has since checked with the other members that
   * none of them has replaced it as the primary.
   */
  #hasCheckedRole = false;
  #isCheckingRole = false;
  #isClosed = false;

  constructor(options: LeaseGranterOptions) {
    this.#options = options;
    this.#leases = new GrantedLeases(options.clock, () => this.#publish());
    this.presumeLeases();
  }

  /**
   * Every lease holder has applied the log through this LSN. It is -1 while unknown, and Infinity without
   * holders.
   */
  get minAppliedLsn(): number {
    return this.#minAppliedLsn;
  }

  /**
   * True if this node is certainly still the primary: it is the only member, or a replica has recently
   * confirmed a lease from it. Otherwise another node may have become the primary and acknowledged writes.
   */
  get isFollowed(): boolean {
    return this.#options.members.all.length <= 1 || this.#leases.isFollowed;
  }

  isInStep(nodeId: string): boolean {
    return this.#leases.holders.includes(nodeId);
  }

  /**
   * Returns true if the current `minAppliedLsn` still has to be sent to the stream's replica. Only lease
   * holders need it.
   *
   * A cluster of two never sends it. There, the only other node that the replica's reads could wait for is
   * the primary, and the primary has already applied everything that it sends.
   */
  mustAnnounce({ nodeId, announcedLsn }: LeaseStream): boolean {
    return (
      announcedLsn !== this.#minAppliedLsn &&
      this.#minAppliedLsn !== Number.POSITIVE_INFINITY &&
      this.#options.members.all.length > 2 &&
      nodeId !== undefined &&
      this.isInStep(nodeId)
    );
  }

  /**
   * Assumes that every disconnected member holds a lease. After a restart or a promotion, this node cannot
   * know which leases were granted before, so writes must wait until all of them have expired.
   */
  presumeLeases(): void {
    const { keepsStep, membership, followers } = this.#options;
    if (!keepsStep()) return;
    for (const { nodeId } of membership.others) {
      if (followers.get(nodeId)?.streamId == null) this.#leases.presume(nodeId);
    }
    this.#updateMinAppliedLsn();
  }

  /**
   * Handles the lease fields of a confirmation, the message in which a replica reports its progress. The
   * caller must first record that progress in the follower table.
   */
  noteConfirmation(nodeId: string, stream: LeaseStream, { leaseRequest, receivedGrant }: Confirmation): void {
    if (receivedGrant !== undefined) this.#leases.noteReceived(nodeId, receivedGrant);
    if (leaseRequest !== undefined) this.#handleRequest(leaseRequest, nodeId, stream);
    this.#publish();
  }

  /** Ends a replica's lease early. This is only safe if the replica has already stopped relying on it. */
  revoke(nodeId: string): void {
    this.#leases.end(nodeId);
  }

  close(): void {
    this.#isClosed = true;
    this.#leases.close();
  }

  #handleRequest(request: number, nodeId: string, stream: LeaseStream): void {
    const { wal, clock, membership, followers, keepsStep } = this.#options;
    if (request === RELEASE_REQUEST) {
      this.revoke(nodeId);
      // Acknowledge the release of the lease. The replica stays connected until it gets this reply, because
      // closing the connection earlier could discard its release request.
      stream.pendingGrant = { ask: request, lsn: 0 };
      return stream.wake();
    }
    const counts = membership.confirmedMembers.some(
      (member) => member.nodeId === nodeId && member.durableLsn !== null,
    );
    if (
      !keepsStep() ||
      !counts ||
      !stream.pace.isSteady ||
      followers.lagMs(followers.get(nodeId)!) > STEP_LAG_MS_MAX
    ) {
      return;
    }
    stream.pendingGrant = { ask: request, lsn: wal.end.lsn };
    this.#leases.grant(nodeId, stream.pendingGrant);
    stream.pace.noteGrant(clock.monotonicMs());
    stream.wake();
  }

  /** Recomputes `minAppliedLsn`, and notifies the replicas and the writes that wait for it. */
  #publish(): void {
    this.#updateMinAppliedLsn();
    for (const stream of this.#options.streams()) if (this.mustAnnounce(stream)) stream.wake();
    this.#options.onConfirmed();
  }

  /**
   * Recomputes the LSN that all lease holders have applied.
   *
   * If no replica holds a lease, the cause may be that this node was frozen or cut off, and that another node
   * is now the primary. The LSN is then set to -1, which blocks writes at `ack=step`, until this node has
   * asked the other members who the primary is.
   */
  #updateMinAppliedLsn(): void {
    const { followers, membership, keepsStep } = this.#options;
    const lsn = this.#leases.minAppliedLsn((nodeId) => followers.get(nodeId)?.appliedLsn ?? -1);
    const isAlone = lsn === Number.POSITIVE_INFINITY && keepsStep() && membership.others.length > 0;
    this.#hasCheckedRole &&= isAlone;
    this.#minAppliedLsn = isAlone && !this.#hasCheckedRole ? -1 : lsn;
    if (isAlone && !this.#hasCheckedRole) void this.#checkRole();
  }

  async #checkRole(): Promise<void> {
    if (this.#isCheckingRole) return;
    this.#isCheckingRole = true;
    await this.#options.askMembers();
    this.#isCheckingRole = false;
    this.#hasCheckedRole = true;
    if (!this.#isClosed) this.#publish();
  }
}
