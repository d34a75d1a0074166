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
import type { DataDirectory } from '../../storage/directory/data-directory.ts';
import type { ClusterOptions } from '../cluster-options.ts';
import type { CurrentGeneration } from '../current-generation.ts';
import type { Swap } from '../epochs/claim-plan.ts';
import { epochNumbersOf, nextEpochNumber } from '../epochs/epoch-numbers.ts';
import type { PromotionCoordinator } from '../promotion/promotion-coordinator.ts';
import type { NodeFacts } from '../peers/node-facts.ts';
import type { PeerState } from '../peers/peer-state.ts';
import type { Vote } from '../votes/vote-book.ts';
import type { MemberList } from '../membership/member-list.ts';
import type { FailoverFile } from '../record/failover-file.ts';
import type { LeaderRecord } from '../record/leader-record.ts';
import type { LeaderRecordRegister } from '../record/leader-record-register.ts';
import type { UpstreamLink } from '../replication/upstream-link.ts';
import { SUCCESSOR_WAIT_MS } from '../read-leases/step-lease.ts';
import type { AssertRule } from '../takeover-rules.ts';
import { assertTakeoverSwap } from './assert-swap.ts';
import type { MemberReports } from './member-reports.ts';
import { PrimarySilence } from './primary-silence.ts';
import type { Proof } from './proof/proof.ts';
import { planTakeover } from './takeover-plan.ts';

/** The members have at least this long to answer, and attempts are at most this far apart. */
const ASK_MS = 250;
/** A process that has just started does not know yet how far away the members are, and needs their answers. */
const UNPROVEN_ASK_MS = 1_500;

export interface TakeoverDependencies {
  readonly assertRule: AssertRule;
  readonly node: ClusterOptions;
  readonly directory: Pick<DataDirectory, 'identity'>;
  readonly facts: NodeFacts;
  readonly members: Pick<MemberList, 'all'>;
  readonly generation: Pick<CurrentGeneration, 'downstream'>;
  readonly upstream: Pick<UpstreamLink, 'primaryContactMs' | 'promisedUntilMs'>;
  readonly proof: Pick<Proof, 'isProven' | 'attempt'>;
  readonly coordinator: PromotionCoordinator;
  readonly file: FailoverFile;
  readonly register: LeaderRecordRegister;
  readonly reports: MemberReports;
  readonly isToldToStop: () => boolean;
}

export class Takeover {
  readonly #dependencies: TakeoverDependencies;
  readonly #failoverAfterMs: number;
  readonly #silence: PrimarySilence;
  /** The epoch of the latest leader record, and when this node first saw it. */
  #recorded: { readonly epochId: string; readonly seenMs: number } | undefined;
  #barrier: { readonly reason: string; readonly foundMs: number } | undefined;

  constructor(dependencies: TakeoverDependencies) {
    this.#dependencies = dependencies;
    this.#failoverAfterMs = dependencies.node.failoverAfterMs ?? LIMITS.failoverAfterMs;
    this.#silence = new PrimarySilence(
      dependencies.node.environment.clock,
      () => dependencies.upstream.primaryContactMs,
    );
  }

  /**
   * True if this node's options, state and table would let it take over. A node that is about to stop is
   * not able: it could become the only holder, and no other node could lead until it is back.
   */
  get isAble(): boolean {
    const { node, directory, facts, isToldToStop } = this.#dependencies;
    if (isToldToStop() || node.neverTakesOver === true || facts.tableDamage !== null) return false;
    if (facts.replicaRole === 'read-replica') return false;
    const { state } = facts;
    if (state === 'fenced') return directory.identity.fence?.kind === 'superseded';
    return state === 'following' || state === 'promised' || state === 'handed-over';
  }

  /** True if this node is a holder, and the primary has been silent long enough for a takeover. */
  get isDue(): boolean {
    const { register, facts, file } = this.#dependencies;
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
    const { register, facts, members, coordinator, assertRule } = this.#dependencies;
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
      pause: this.#dependencies.file.pause,
      isProven: this.#dependencies.proof.isProven,
      isRecordIgnored: this.#dependencies.reports.differs(record.primary),
      silentMs: Math.min(this.#silence.measureMs(), this.#sinceClaimMs(record)),
      timeoutMs: this.#isRefusing(record.primary) ? this.#shortTimeoutMs : this.#failoverAfterMs,
    });
    const verdict = plan.kind === 'prove' ? this.#dependencies.proof.attempt(peers) : plan;
    this.#barrier = 'reason' in verdict ? { reason: verdict.reason, foundMs: this.#nowMs() } : undefined;
    if (verdict.kind === 'proven') return 0;
    if (plan.kind === 'take-over') {
      assertRule('proof', this.#dependencies.proof.isProven);
      assertTakeoverSwap(assertRule, facts.nodeId, reading, plan);
      await this.#takeOver(plan, peers);
    }
    await this.#turnToWinner();
    const leftMs = this.#failoverAfterMs - this.#silence.measureMs();
    return leftMs > 0 ? Math.min(leftMs, ASK_MS) : ASK_MS;
  }

  /** The timeout for a primary whose port refuses connections. Its process is gone, so only leases matter. */
  get #shortTimeoutMs(): number {
    return Math.min(this.#failoverAfterMs, SUCCESSOR_WAIT_MS);
  }

  /** A node that has just swapped itself in gets a whole timeout to open its epoch and be heard. */
  #sinceClaimMs({ epoch, primary }: LeaderRecord): number {
    const own = this.#dependencies.facts.peerState();
    if (this.#recorded?.epochId !== epoch.id) this.#recorded = { epochId: epoch.id, seenMs: this.#nowMs() };
    const isNews = primary !== own.nodeId && own.history.find(epoch.id) === undefined;
    return isNews ? this.#nowMs() - this.#recorded.seenMs : Number.POSITIVE_INFINITY;
  }

  #isRefusing(nodeId: string): boolean {
    const { members, coordinator } = this.#dependencies;
    return members.all.some((member) => member.nodeId === nodeId && coordinator.peers.isRefusing(member.url));
  }

  /** On a slow link, the time for the members' answers grows by as much as the lease has grown. */
  get #askMs(): number {
    const { proof, upstream } = this.#dependencies;
    if (!proof.isProven) return UNPROVEN_ASK_MS;
    const twoLeasesMs = upstream.promisedUntilMs - upstream.primaryContactMs;
    return ASK_MS + Math.max(0, Math.round((twoLeasesMs - SUCCESSOR_WAIT_MS) / 2));
  }

  async #askMembers(): Promise<readonly PeerState[]> {
    const { node, facts, members, coordinator } = this.#dependencies;
    const urls = members.all.filter(({ nodeId }) => nodeId !== facts.nodeId).map(({ url }) => url);
    // A silent primary uses up the whole wait. So the last wait before the timeout is made to end with it.
    const leftMs = this.#failoverAfterMs - this.#silence.measureMs();
    const askMs = this.#askMs;
    const waitMs = leftMs < 2 * askMs ? Math.max(leftMs, askMs) : askMs;
    const answers = await coordinator.peers.askStates(urls, sleep(node.environment.clock, waitMs));
    return [...answers.values()].filter(({ clusterId }) => clusterId === facts.clusterId);
  }

  async #takeOver(swap: Swap, peers: readonly PeerState[]): Promise<void> {
    const { node, facts, coordinator } = this.#dependencies;
    await coordinator.exclusivelySoon({ kind: 'promotion', activity: 'taking over' }, async () => {
      if (!this.isAble || this.#silence.measureMs() < this.#shortTimeoutMs) return;
      const own = facts.peerState();
      const numbers = epochNumbersOf([own, ...peers]);
      const vote: Vote = {
        kind: 'failover',
        epoch: {
          number: nextEpochNumber(facts, coordinator.book, numbers),
          id: randomId(node.environment.random),
        },
        targetNodeId: own.nodeId,
        targetUrl: own.url,
      };
      await coordinator.book.cast(vote);
      const silentMs = Math.round(this.#silence.measureMs());
      const { kind } = await coordinator.succeed({
        kind: 'failover',
        epoch: vote.epoch,
        peers,
        swap,
        isStillAble: () => this.isAble,
      });
      if (kind === 'refused') return coordinator.giveUp(vote);
      node.logger.warn('the primary is gone: this node takes over', { silentMs });
      this.#endOldLeases(peers);
    });
  }

  /** All old leases have run out. Only the members that are about to follow get the time of one more lease. */
  #endOldLeases(peers: readonly PeerState[]): void {
    const { members, generation } = this.#dependencies;
    for (const { nodeId } of members.all) {
      const isExpected = peers.some((peer) => peer.nodeId === nodeId && peer.failover?.mayTakeOver === true);
      if (!isExpected) generation.downstream?.leases.end(nodeId);
    }
  }

  /**
   * Finds the node that has taken over instead of this one. Its own announcement is dropped if it arrives
   * while this node is still trying, and its writes wait for this node.
   */
  async #turnToWinner(): Promise<void> {
    const { node, facts, members, register, coordinator } = this.#dependencies;
    const { known } = register;
    const winner = members.all.find(({ nodeId }) => nodeId === known?.primary && nodeId !== facts.nodeId);
    if (winner === undefined || facts.peerState().history.find(known!.epoch.id) !== undefined) return;
    const answers = await coordinator.peers.askStates(
      [winner.url],
      sleep(node.environment.clock, this.#askMs),
    );
    for (const peer of answers.values()) coordinator.receiveState(peer);
  }

  #nowMs(): number {
    return this.#dependencies.node.environment.clock.monotonicMs();
  }
}
