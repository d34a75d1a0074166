/**
 * A replica's side of automatic failover: watches the primary's silence, and takes over. The steps:
 *
 *   read the leader record and ask the members ▶ `planTakeover` ▶ vote for itself ▶ `succeed`
 *
 * The vote lets a restart finish or cancel the takeover. It also proves that the disk works before the record
 * names this node.
 */
import { LIMITS } from '../../base/limits.ts';
import { randomId } from '../../env/random.ts';
import { sleep } from '../../env/time/clock.ts';
import { Component } from '../component.ts';
import type { Swap } from '../epochs/claim-plan.ts';
import { epochNumbersOf, nextEpochNumber } from '../epochs/epoch-numbers.ts';
import type { PeerState } from '../peers/peer-state.ts';
import type { Vote } from '../votes/vote-book.ts';
import type { LeaderRecord } from '../record/leader-record.ts';
import { SUCCESSOR_WAIT_MS } from '../read-leases/step-lease.ts';
import { assertTakeoverSwap } from './assert-swap.ts';
import { PrimarySilence } from './primary-silence.ts';
import type { ProofState } from './proof/proof.ts';
import { planTakeover } from './takeover-plan.ts';

/** The members have at least this long to answer, and attempts are at most this far apart. */
const ASK_MS = 250;
/** A process that has just started does not know yet how far away the members are, and needs their answers. */
const UNPROVEN_ASK_MS = 1_500;

export class Takeover extends Component<ProofState> {
  readonly #failoverAfterMs = this.shared.node.failoverAfterMs ?? LIMITS.failoverAfterMs;
  readonly #silence = new PrimarySilence(this.shared.clock, () => this.shared.upstream.primaryContactMs);
  /** The epoch of the latest leader record, and when this node first saw it. */
  #recorded: { readonly epochId: string; readonly seenMs: number } | undefined;
  #barrier: { readonly reason: string; readonly foundMs: number } | undefined;

  /**
   * True if this node's options, state and table would let it take over. A node that is about to stop is
   * not able: it could become the only holder, and no other node could lead until it is back.
   */
  get isAble(): boolean {
    const { node, directory, facts, isToldToStop } = this.shared;
    if (isToldToStop() || node.neverTakesOver === true || facts.tableDamage !== null) return false;
    if (facts.replicaRole === 'read-replica') return false;
    const { state } = facts;
    if (state === 'fenced') return directory.identity.fence?.kind === 'superseded';
    return state === 'following' || state === 'promised' || state === 'handed-over';
  }

  /** True if this node is a holder, and the primary has been silent long enough for a takeover. */
  get isDue(): boolean {
    const { register, facts, file } = this.shared;
    const isHolder = register.known?.holders.includes(facts.nodeId) === true;
    return isHolder && !file.pause.isPaused && this.#silence.measureMs() >= this.#failoverAfterMs;
  }

  /** Says why this node does not take over although the primary is silent. */
  get barrier(): string | undefined {
    return this.#barrier?.reason;
  }

  /** Notes the node's state. Call it several times a second, and whenever the role changes. */
  sample(): void {
    this.#silence.measureMs();
    if (!this.isAble) this.#silence.restart();
  }

  /**
   * Takes over if the primary is gone and the leader record allows it. Returns the time until the next call
   * is due.
   */
  async attempt(): Promise<number> {
    const { register, facts, members, coordinator, assertRule } = this.shared;
    const isMember = members.all.some(({ nodeId }) => nodeId === facts.nodeId);
    const untilSuspectedMs = this.#shortTimeoutMs - this.#silence.measureMs();
    if (!this.isAble || !isMember || register.known === null || untilSuspectedMs > 0) {
      this.#barrier = undefined;
      return untilSuspectedMs > 0 ? untilSuspectedMs : ASK_MS;
    }
    const barredMs = this.#nowMs() - (this.#barrier?.foundMs ?? Number.NEGATIVE_INFINITY);
    if (barredMs < LIMITS.heartbeatIntervalMs || coordinator.changeUnderWay?.kind === 'promotion') {
      return ASK_MS;
    }
    const [reading, peers] = await Promise.all([register.nextReading(), this.#askMembers()]);
    const record = reading.kind === 'current' ? reading.record : register.known;
    const plan = planTakeover({
      own: facts.peerState(),
      peers,
      reading,
      pause: this.shared.file.pause,
      isProven: this.shared.proof.isProven,
      isRecordIgnored: this.shared.reports.differs(record.primary),
      silentMs: Math.min(this.#silence.measureMs(), this.#sinceClaimMs(record)),
      timeoutMs: this.#isRefusing(record.primary) ? this.#shortTimeoutMs : this.#failoverAfterMs,
    });
    const verdict = plan.kind === 'prove' ? this.shared.proof.attempt(peers) : plan;
    this.#barrier = 'reason' in verdict ? { reason: verdict.reason, foundMs: this.#nowMs() } : undefined;
    if (verdict.kind === 'proven') return 0;
    if (plan.kind === 'take-over') {
      assertRule('proof', this.shared.proof.isProven);
      assertTakeoverSwap(assertRule, facts.nodeId, reading, plan);
      await this.#takeOver(plan, peers);
    }
    await this.#findWinner();
    const leftMs = this.#failoverAfterMs - this.#silence.measureMs();
    return leftMs > 0 ? Math.min(leftMs, ASK_MS) : ASK_MS;
  }

  /** The timeout for a primary whose port refuses connections. Its process is gone, so only leases matter. */
  get #shortTimeoutMs(): number {
    return Math.min(this.#failoverAfterMs, SUCCESSOR_WAIT_MS);
  }

  /** A node that has just swapped itself in gets a whole timeout to open its epoch and be heard. */
  #sinceClaimMs({ epoch, primary }: LeaderRecord): number {
    const own = this.shared.facts.peerState();
    if (this.#recorded?.epochId !== epoch.id) this.#recorded = { epochId: epoch.id, seenMs: this.#nowMs() };
    const isNews = primary !== own.nodeId && own.history.find(epoch.id) === undefined;
    return isNews ? this.#nowMs() - this.#recorded.seenMs : Number.POSITIVE_INFINITY;
  }

  #isRefusing(nodeId: string): boolean {
    const { members, coordinator } = this.shared;
    return members.all.some((member) => member.nodeId === nodeId && coordinator.peers.isRefusing(member.url));
  }

  /** On a slow link, the time for the members' answers grows by as much as the lease has grown. */
  get #askMs(): number {
    const { proof, upstream } = this.shared;
    if (!proof.isProven) return UNPROVEN_ASK_MS;
    const twoLeasesMs = upstream.promisedUntilMs - upstream.primaryContactMs;
    return ASK_MS + Math.max(0, Math.round((twoLeasesMs - SUCCESSOR_WAIT_MS) / 2));
  }

  async #askMembers(): Promise<readonly PeerState[]> {
    const { clock, facts, members, coordinator } = this.shared;
    const urls = members.all.filter(({ nodeId }) => nodeId !== facts.nodeId).map(({ url }) => url);
    // A silent primary uses up the whole wait. So the last wait before the timeout is made to end with it.
    const leftMs = this.#failoverAfterMs - this.#silence.measureMs();
    const askMs = this.#askMs;
    const waitMs = leftMs < 2 * askMs ? Math.max(leftMs, askMs) : askMs;
    const answers = await coordinator.peers.askStates(urls, sleep(clock, waitMs));
    return [...answers.values()].filter(({ clusterId }) => clusterId === facts.clusterId);
  }

  async #takeOver(swap: Swap, peers: readonly PeerState[]): Promise<void> {
    const { environment, logger, book, facts, coordinator } = this.shared;
    await coordinator.exclusivelySoon({ kind: 'promotion', activity: 'taking over' }, async () => {
      if (!this.isAble || this.#silence.measureMs() < this.#shortTimeoutMs) return;
      const own = facts.peerState();
      const numbers = epochNumbersOf([own, ...peers]);
      const vote: Vote = {
        kind: 'failover',
        epoch: {
          number: nextEpochNumber(facts, book, numbers),
          id: randomId(environment.random),
        },
        targetNodeId: own.nodeId,
        targetUrl: own.url,
      };
      await book.cast(vote);
      const silentMs = Math.round(this.#silence.measureMs());
      const { kind } = await coordinator.succeed({
        kind: 'failover',
        epoch: vote.epoch,
        peers,
        swap,
        isStillAble: () => this.isAble,
      });
      if (kind === 'refused') return coordinator.giveUp(vote);
      logger.warn('the primary is gone: this node takes over', { silentMs });
      this.#endOldLeases(peers);
    });
  }

  /** All old leases have run out. Only the members that are about to follow get the time of one more lease. */
  #endOldLeases(peers: readonly PeerState[]): void {
    const { members, generation } = this.shared;
    for (const { nodeId } of members.all) {
      const isExpected = peers.some((peer) => peer.nodeId === nodeId && peer.failover?.mayTakeOver === true);
      if (!isExpected) generation.downstream?.leases.end(nodeId);
    }
  }

  /**
   * Finds the node that has taken over instead of this one. Its own announcement is dropped if it arrives
   * while this node is still trying, and its writes wait for this node.
   */
  async #findWinner(): Promise<void> {
    const { clock, facts, members, register, coordinator } = this.shared;
    const { known } = register;
    const winner = members.all.find(({ nodeId }) => nodeId === known?.primary && nodeId !== facts.nodeId);
    if (winner === undefined || facts.peerState().history.find(known!.epoch.id) !== undefined) return;
    const answers = await coordinator.peers.askStates([winner.url], sleep(clock, this.#askMs));
    for (const peer of answers.values()) coordinator.receiveState(peer);
  }

  #nowMs(): number {
    return this.shared.clock.monotonicMs();
  }
}
