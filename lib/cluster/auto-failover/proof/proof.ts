/**
 * Tracks whether this process is proven, which means that its disk is known to be neither rolled back nor a
 * clone. Only a proven process may prove other nodes, swap the leader record without an operator, or archive.
 *
 * A process becomes proven in one of three ways:
 * - It is a replica, and gets in step with a proven primary.
 * - It is about to become the primary, and `planProof` accepts its peers' states or the result of a start-up
 *   check.
 * - An operator promotes it.
 */
import { Broadcast } from '../../../base/async/broadcast.ts';
import { messageOf } from '../../../base/errors.ts';
import { LIMITS } from '../../../base/limits.ts';
import { Component } from '../../component.ts';
import type { PeerState } from '../../peers/peer-state.ts';
import type { LeaderRecord } from '../../record/leader-record.ts';
import { IDLE_INTERVAL_MS } from '../../record/leader-record-register.ts';
import { commitsWrites } from '../../role-machine.ts';
import type { FailoverState } from '../failover-state.ts';
import { Challenger } from './challenger.ts';
import { type Finding, type ProofPlan, planProof } from './proof-plan.ts';

/** A start-up check ends if `planProof` has not asked for it for this long. */
const STARTUP_CHECK_IDLE_MS = 10_000;

/** What the parts of automatic failover take that are created after `Proof`. */
export interface ProofState extends FailoverState {
  readonly proof: Proof;
}

/**
 * The start-up check has two concurrent halves. A challenge in the arbiter lets other nodes object to this
 * process, and the archive shows whether this node's log lacks writes.
 */
interface StartupCheck {
  readonly challenger: Challenger;
  readonly beganMs: number;
  /** The time at which `planProof` last asked for this start-up check. */
  wantedMs: number;
  archive: Finding;
}

export class Proof extends Component<FailoverState> {
  /** Fires when this process has become proven, or a start-up check has begun. */
  readonly changes = new Broadcast();
  #isProven = false;
  #sampledRecord: LeaderRecord | null = null;
  #startupCheck: StartupCheck | undefined;
  #plan: ProofPlan | undefined;

  get isProven(): boolean {
    return this.#isProven;
  }

  /** True if the primary that this node has last heard says that it is proven. */
  get isPrimaryProven(): boolean {
    const { upstream, reports } = this.shared;
    const primaryId = upstream.lastHeartbeat?.path[0];
    return primaryId !== undefined && reports.latest(primaryId)?.isProven === true;
  }

  /** Says why the last attempt to prove this process has not succeeded. */
  get reason(): string | undefined {
    return this.#plan?.kind === 'proven' ? undefined : this.#plan?.reason;
  }

  /** Says why this process must not be the primary. It is undefined unless its proof was refuted. */
  get refutation(): string | undefined {
    return this.#plan?.kind === 'refuted' ? this.#plan.reason : undefined;
  }

  get isInStartupCheck(): boolean {
    return this.#startupCheck !== undefined;
  }

  /** Updates the proof from the node's state. Call it several times a second, and when the role changes. */
  sample(): void {
    const { facts, register, step } = this.shared;
    // A replica loses its proof when the leader record drops it from the holders. A clone with the same node
    // id could become a holder next. This process would then find its id in the record, but lack acknowledged
    // writes.
    const isDropped = register.known?.holders.includes(facts.nodeId) === false;
    if (register.known !== this.#sampledRecord && isDropped && !commitsWrites(facts.state)) {
      this.#isProven = false;
    }
    this.#sampledRecord = register.known;
    if (facts.state === 'following' && step.isSure && this.isPrimaryProven) this.accept();
    if (this.#startupCheck && !this.#isWanted(this.#startupCheck)) this.#startupCheck = undefined;
  }

  /**
   * A node that hears a primary needs no start-up check, and its challenges would overwrite those of the
   * primary.
   */
  #isWanted({ wantedMs }: StartupCheck): boolean {
    const { facts, upstream } = this.shared;
    const hearsPrimary = facts.state === 'following' && upstream.primaryContactMs > wantedMs;
    return !hearsPrimary && this.#nowMs() - wantedMs <= STARTUP_CHECK_IDLE_MS;
  }

  /** Marks this process as proven, and ends its start-up check. */
  accept(): void {
    if (this.#isProven) return;
    this.#isProven = true;
    this.#startupCheck = undefined;
    this.#plan = undefined;
    this.changes.fire();
  }

  /**
   * Tries to prove this process with the states of its peers, and begins a start-up check if they are not
   * enough.
   */
  attempt(peers: readonly PeerState[]): ProofPlan {
    const { node, directory, facts, file, register, hasArchive } = this.shared;
    const record = register.known;
    if (this.#isProven || record === null) return { kind: 'proven' };
    if (this.#plan?.kind === 'refuted') return this.#plan;
    const nowMs = this.#nowMs();
    const plan = planProof({
      own: facts.peerState(),
      peers,
      followerIds: peers.map(({ nodeId }) => nodeId).filter((nodeId) => facts.isStreamingTo(nodeId)),
      record,
      hasReadRecord: register.hasReadRecord,
      isCopy: directory.isCopy || file.isCopiedSinceBinding(directory.identity),
      challenge: this.#startupCheck?.challenger.finding ?? { kind: 'pending' },
      archive: this.#startupCheck?.archive ?? { kind: hasArchive ? 'pending' : 'passed' },
      graceLeftMs:
        (this.#startupCheck?.beganMs ?? nowMs) + (node.restartGraceMs ?? LIMITS.restartGraceMs) - nowMs,
    });
    this.#plan = plan;
    if (plan.kind === 'proven') this.accept();
    if (plan.kind === 'challenge') this.#continueStartupCheck(nowMs);
    return plan;
  }

  #continueStartupCheck(nowMs: number): void {
    if (this.#startupCheck !== undefined) {
      this.#startupCheck.wantedMs = nowMs;
      return;
    }
    const challenger = new Challenger(this.shared);
    this.#startupCheck = { challenger, beganMs: nowMs, wantedMs: nowMs, archive: { kind: 'pending' } };
    this.changes.fire();
  }

  // The control loop calls the next two methods during a start-up check. Each returns the time until its next
  // call.

  challenge(): Promise<number> | number {
    return this.#startupCheck?.challenger.advance() ?? 0;
  }

  async checkArchive(): Promise<number> {
    const { isArchiveAhead, stopping } = this.shared;
    const startupCheck = this.#startupCheck;
    if (startupCheck?.archive.kind !== 'pending' && startupCheck?.archive.kind !== 'unavailable') {
      return IDLE_INTERVAL_MS;
    }
    try {
      startupCheck.archive = (await isArchiveAhead(stopping))
        ? { kind: 'refuted', reason: 'the archive has writes that this node lacks' }
        : { kind: 'passed' };
    } catch (error) {
      startupCheck.archive = { kind: 'unavailable', reason: messageOf(error) };
    }
    return IDLE_INTERVAL_MS;
  }

  #nowMs(): number {
    return this.shared.clock.monotonicMs();
  }
}
