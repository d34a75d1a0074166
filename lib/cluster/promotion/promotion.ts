/**
 * Runs one promotion. The node that is being promoted (the target) does the work, so the promotion continues
 * if the operator's command dies.
 *
 * A switchover is a planned handover from the primary. A failover proceeds without the primary. The steps:
 *
 *   switchover   the target votes for itself ▶ the primary ends its epoch
 *                ▶ the target receives the epoch-end record ▶ the target opens the new epoch
 *   failover     the target votes for itself ▶ all other replicas vote
 *                ▶ the target checks that no replica is ahead ▶ the target opens the new epoch
 *
 * Each promotion has a new, random epoch id. The target saves its own vote for that id first. To cancel the
 * promotion, the target removes that vote from disk. The target can then never open this epoch, so the other
 * nodes can safely resume replication.
 *
 * With an arbiter, the target also swaps itself into the record before it opens the epoch.
 */
import { ShiplogError, isShiplogError, messageOf, isFailedAssertion } from '../../base/errors.ts';
import { COMMANDS } from '../../base/installation.ts';
import { LIMITS } from '../../base/limits.ts';
import { randomId } from '../../env/random.ts';
import { deadlineAfter, sleep } from '../../env/time/clock.ts';
import type { EpochRef } from '../../protocol/epoch-history.ts';
import { epochTagOf, formatPosition } from '../../protocol/position.ts';
import type {
  PromoteEvent,
  PromoteOptions,
  PromotionKind,
  PromotionOutcome,
  PromotionRefusal,
  PromotionStep,
} from '../../protocol/promotion-document.ts';
import { Component } from '../component.ts';
import type { Coordination } from '../coordination.ts';
import type { Member } from '../membership/member-list.ts';
import type { RoleChange } from '../epochs/change-lock.ts';
import { epochNumbersOf, nextEpochNumber } from '../epochs/epoch-numbers.ts';
import { judgePeer } from '../peers/judge-peer.ts';
import { type PeerState, rolledBackTargets, parsePeerState } from '../peers/peer-state.ts';
import {
  type JudgedPromotion,
  type PromotionFacts,
  isAccepted,
  judgePromotion,
  positionOf,
} from './promotion-plan.ts';
import type { Candidacy } from '../epochs/succession.ts';
import type { Vote } from '../votes/vote-book.ts';

/** A switchover is cancelled if the epoch-end record takes longer to arrive. Writes are paused meanwhile. */
const CATCH_UP_TIMEOUT_MS = 10_000;

type Asked = Pick<PromotionFacts, 'members' | 'answers' | 'newcomers' | 'arbiter'>;

const ASK_AGAIN_MS = 100;

const PROMOTING: RoleChange = { kind: 'promotion', activity: 'promoting itself' };

const RISK: Readonly<Record<PromotionKind, number>> = { none: 0, switchover: 1, failover: 2, forced: 3 };
const WORDS: Readonly<Record<PromotionKind, string>> = {
  none: 'no change',
  switchover: 'a switchover',
  failover: 'a failover',
  forced: 'a forced failover',
};

/** How the wait for the end of the primary's epoch has ended. An error is the primary's refusal. */
type HandoverOutcome = 'ended' | 'late' | 'silent' | ShiplogError;

export class Promotion extends Component<Coordination> {
  /** Undefined if the node has no arbiter. */
  readonly #claims = this.shared.getPolicy().claims;
  readonly #options: PromoteOptions;
  readonly #emit: (event: PromoteEvent) => void;

  constructor(shared: Coordination, options: PromoteOptions, emit: (event: PromoteEvent) => void) {
    super(shared);
    this.#options = options;
    this.#emit = emit;
  }

  /** Runs the promotion to its end. A failure is reported as a `refused` event, and not thrown. */
  async run(): Promise<void> {
    this.shared.coordinator.peers.beginPromotion();
    try {
      const judged = await this.#plan();
      this.#emit({ type: 'plan', plan: judged.plan });
      if (this.#options.isDryRun) return;
      const refusal = this.#refusalOf(judged, []);
      if (refusal !== null) return this.#refuse(refusal);
      await this.shared.coordinator.exclusivelySoon(PROMOTING, () => this.#execute(judged));
    } catch (error) {
      if (isFailedAssertion(error)) this.shared.role.fail(error);
      this.#refuse(this.#refusalFrom(error));
      // This node may have voted for itself. The coordinator finishes the promotion or withdraws that vote.
      this.shared.coordinator.wake();
    } finally {
      this.shared.coordinator.peers.endPromotion();
    }
  }

  async #plan(): Promise<JudgedPromotion> {
    // If another promotion of this node is running, a refusal must name that as its reason. The normal checks
    // would see its half-finished state, and mislead.
    const isUnderWay = this.shared.coordinator.changeUnderWay?.kind === 'promotion';
    const judged = await this.#judgeAfterSilence();
    if (!isUnderWay || judged.plan.refusal === null) return judged;
    return {
      ...judged,
      plan: { ...judged.plan, refusal: this.#refusalFrom(this.shared.coordinator.busyWith(PROMOTING)) },
    };
  }

  /**
   * Checks whether the promotion may proceed. Retries for a few seconds if the only obstacle is a replica
   * that still streams, because it notices a dead primary only when its stream times out.
   */
  async #judgeAfterSilence(): Promise<JudgedPromotion> {
    const { clock } = this.shared;
    const endMs = clock.monotonicMs() + LIMITS.primarySilentMs + LIMITS.heartbeatIntervalMs;
    for (;;) {
      const judged = this.#judge(await this.#askEveryone(), false);
      if (!judged.waitsForSilence || clock.monotonicMs() >= endMs) return judged;
      await sleep(clock, ASK_AGAIN_MS);
    }
  }

  /**
   * Asks all members for their state. Nodes from the other members' lists are asked too, because the primary
   * may have added a member while this node was cut off. Each member is returned with the URL at which it
   * answered.
   *
   * A replica without a stream may have been forgotten, and then its list can lack any member. So it also asks
   * its former members, and adopts the list of any node whose log is further. With an arbiter, the leader
   * record stops a forgotten node instead.
   */
  async #askEveryone(): Promise<Asked> {
    const { peerUrls, upstreamUrl, nodeId } = this.shared.facts;
    const peerState = this.shared.facts.peerState();
    const reading = this.#claims?.read();
    const members = new Map(peerState.members.map((member) => [member.nodeId, member]));
    members.set(peerState.nodeId, { nodeId: peerState.nodeId, name: peerState.name, url: peerState.url });
    for (const state of [peerState, ...this.shared.coordinator.strangers]) this.#addMembers(members, state);
    const mayBeForgotten =
      this.#claims === undefined && peerState.state !== 'primary' && !peerState.isFollowing;
    const otherUrls = [
      ...peerUrls,
      ...(upstreamUrl === null ? [] : [upstreamUrl]),
      ...(mayBeForgotten ? this.shared.facts.formerMemberUrls : []),
    ];
    const states = new Map<string, PeerState>();
    const askedUrls = new Set<string>();
    for (let knownCount = 0; knownCount < members.size;) {
      knownCount = members.size;
      const memberUrls = [...members.values()].flatMap((member) =>
        member.nodeId === nodeId ? [] : [member.url],
      );
      const urls = [...memberUrls, ...otherUrls].filter((url) => !askedUrls.has(url));
      for (const url of urls) askedUrls.add(url);
      for (const answer of (await this.shared.coordinator.peers.askStates(urls)).values()) {
        states.set(answer.nodeId, answer);
      }
      for (const answer of states.values()) {
        const isMember = members.has(answer.nodeId) && answer.clusterId === peerState.clusterId;
        if (isMember || (mayBeForgotten && isAhead(answer, peerState))) {
          this.#addMembers(members, answer);
        }
      }
    }
    const answers = new Map(
      [...states].filter(([each, { clusterId }]) => members.has(each) && clusterId === peerState.clusterId),
    );
    // A node that has no record of a promotion for which it got votes may have been rolled back. Or it
    // answered just before that promotion began, so ask it again.
    const rolledBack = rolledBackTargets([this.shared.facts.peerState(), ...answers.values()]);
    for (const answer of (
      await this.shared.coordinator.peers.askStates(rolledBack.map(({ url }) => url))
    ).values()) {
      if (answers.has(answer.nodeId)) answers.set(answer.nodeId, answer);
    }
    return {
      members: [...members.values()].map((member) => ({
        ...member,
        url: answers.get(member.nodeId)?.url ?? member.url,
      })),
      answers,
      newcomers: [...states.values()].filter(({ clusterId }) => clusterId === null),
      arbiter: reading && (await reading),
    };
  }

  /** Adds a peer's members, and the targets of its votes in failovers, up to the maximum cluster size. */
  #addMembers(members: Map<string, Member>, { members: listed, promises }: PeerState): void {
    // A target may be the primary by now, even if no member list names it.
    const kept = promises.filter(({ kind }) => kind === 'failover');
    const targets = kept.map(({ targetNodeId, targetUrl }) => ({
      nodeId: targetNodeId,
      name: targetUrl.replace(/^https?:\/\//, ''),
      url: targetUrl,
    }));
    for (const member of [...listed, ...targets]) {
      if (members.size < LIMITS.membersMax && !members.has(member.nodeId)) members.set(member.nodeId, member);
    }
  }

  #judge(asked: Asked, haveVoted: boolean): JudgedPromotion {
    const own = this.shared.facts.peerState();
    return judgePromotion({
      own,
      ...asked,
      primaryNodeId: this.#primaryNodeId(own, asked.answers),
      fenceReason: this.shared.facts.fenceReason,
      isReadReplica: this.shared.facts.replicaRole === 'read-replica',
      refutation: this.#claims?.refutation,
      isToldToStop: this.#claims?.isToldToStop,
      tableDamage: this.shared.facts.tableDamage,
      defaultAck: this.shared.facts.defaultAck,
      isArchiveContested: this.shared.facts.isArchiveContested,
      options: this.#options,
      haveVoted,
    });
  }

  /**
   * Returns the id of the latest known primary, whether or not it is still running. A failover needs the vote
   * of every member except that primary.
   */
  #primaryNodeId(own: PeerState, answers: ReadonlyMap<string, PeerState>): string | null {
    if (own.history.current !== undefined && this.shared.facts.term.lastEpochId === own.history.current.id) {
      return own.nodeId;
    }
    let announced = own.heard;
    for (const peer of answers.values()) {
      if (peer.state === 'primary' && peer.history.current?.number === own.history.current?.number) {
        return peer.nodeId;
      }
      if (peer.heard !== null && (announced === null || peer.heard.epoch.number > announced.epoch.number)) {
        announced = peer.heard;
      }
    }
    return announced?.primaryNodeId ?? null;
  }

  async #execute(planned: JudgedPromotion): Promise<void> {
    if (planned.kind === 'none') return this.#reportPromoted('none', null, []);
    // Things may have changed since the plan was made. Under the lock, no other role change can interfere.
    const asked = await this.#askEveryone();
    const judged = this.#judge(asked, false);
    const refusal = this.#refusalOf(judged, []);
    if (refusal !== null) return this.#refuse(refusal);
    switch (judged.kind) {
      case 'none':
        return this.#reportPromoted('none', null, []);
      case 'switchover':
        return this.#switchOver(judged.primary!, asked);
      case 'failover':
      case 'forced':
        if (this.#ownEndedEpoch() !== undefined) {
          return this.#open('switchover', this.shared.book.own!, asked, null, []);
        }
        return this.#failOver(asked);
    }
  }

  /** Returns the epoch that this node has yet to open, if a switchover was interrupted after the handover. */
  #ownEndedEpoch(): EpochRef | undefined {
    const { ended, nodeId } = this.shared.facts;
    const { own } = this.shared.book;
    return ended !== undefined && ended.targetNodeId === nodeId && own?.epoch.id === ended.nextEpoch.id
      ? ended.nextEpoch
      : undefined;
  }

  async #switchOver(primary: PeerState, asked: Asked): Promise<void> {
    const { members, answers } = asked;
    const { force, acceptLoss } = this.#options;
    if (!force || !isAccepted('unknown', acceptLoss)) await this.#claims?.requireWritable();
    // The primary refuses a number that it has used for a promotion, even for one that it has given up.
    const vote = this.#newVote('switchover', answers, primary.promisedMax);
    await this.shared.book.cast(vote);
    this.#step('stopping-writes', `${primary.name} stops accepting writes and finishes the pending ones`);
    const waiting = new AbortController();
    const waits = [this.#awaitHandover(primary, vote, waiting.signal)];
    // A primary that dies in the middle must not hold up the takeover, which needs this promotion to end.
    const claims = this.#claims;
    if (claims !== undefined) waits.push(claims.untilTakeoverIsDue(waiting.signal).then(() => 'silent'));
    const outcome = await Promise.race(waits).finally(() => waiting.abort());
    if (outcome === 'ended') return await this.#open('switchover', vote, asked, null, []);

    await this.#giveUp(vote, outcome === 'late' ? members : []);
    if (outcome instanceof Error) return this.#refuse(this.#refusalFrom(outcome));
    this.#refuse({
      code: 'promotion-refused',
      message:
        outcome === 'silent'
          ? `${primary.name} has fallen silent: the switchover is cancelled, so that a holder can take over`
          : `${primary.name} did not hand over within ${CATCH_UP_TIMEOUT_MS} ms: ` +
            `the switchover is cancelled, and ${primary.name} takes writes again as soon as it hears of that`,
      betterUrl: null,
      command: `${COMMANDS.promote} ${this.shared.facts.peerState().url}`,
    });
  }

  /** Asks the primary to end its epoch, and waits for that record in this node's log. */
  async #awaitHandover(primary: PeerState, vote: Vote, signal: AbortSignal): Promise<HandoverOutcome> {
    try {
      await this.shared.coordinator.peers.askHandover(primary, vote.epoch);
    } catch (error) {
      // Only a refusal proves that the primary did not end its epoch. After any other error, the epoch-end
      // record may still arrive.
      if (isShiplogError(error) && error.code !== 'peer-protocol' && error.code !== 'outcome-unknown') {
        return error;
      }
      signal.throwIfAborted();
      this.shared.logger.warn('no answer to the handover; waiting for the end of the epoch in the log', {
        reason: messageOf(error),
      });
    }
    signal.throwIfAborted();
    this.#step('catching-up', 'copying the rest of the log from the old primary');
    return (await this.#isEndedInTime(vote.epoch.id, signal)) ? 'ended' : 'late';
  }

  async #isEndedInTime(epochId: string, signal: AbortSignal): Promise<boolean> {
    const deadline = deadlineAfter(this.shared.clock, CATCH_UP_TIMEOUT_MS, () => new Error('the deadline'));
    try {
      await this.shared.epochs.untilEnded(epochId, AbortSignal.any([signal, deadline.signal]));
      return true;
    } catch {
      return false;
    } finally {
      deadline.cancel();
    }
  }

  async #failOver({ members: known, answers: before, newcomers, arbiter }: Asked): Promise<void> {
    const isPrimary = this.shared.facts.state === 'primary';
    const vote = this.#newVote('failover', before);
    await this.shared.book.cast(vote);
    if (!isPrimary) await this.shared.following.pause();
    this.#step(
      'collecting-promises',
      'asking the other replicas to stop replicating and report their positions',
    );
    const { members, answers, refusals, busy } = await this.#collect(known, vote);
    const judged = this.#judge({ members, answers, newcomers, arbiter }, true);
    const refusal = this.#refusalOf(judged, refusals);
    if (refusal !== null) {
      await this.#giveUp(vote, members);
      // If a member was only busy, advise the operator to retry instead of forcing the promotion.
      return this.#refuse(
        busy === undefined || refusal.betterUrl !== null ? refusal : this.#refusalFrom(busy),
      );
    }
    const own = this.shared.facts.peerState();
    const isLoss = judged.announcedLsn > own.end.lsn;
    const lost = isLoss
      ? {
          afterPosition: positionOf(own, own.end.lsn),
          throughPosition: positionOf(own, judged.announcedLsn),
          operations: judged.announcedLsn - own.end.lsn,
        }
      : null;
    await this.#open(
      judged.kind === 'forced' || refusals.length > 0 ? 'forced' : 'failover',
      vote,
      { members, answers },
      lost,
      judged.plan.warnings,
    );
  }

  /** @param refusals the messages of the members that refused to vote. */
  #refusalOf({ plan, kind }: JudgedPromotion, refusals: readonly string[]): PromotionRefusal | null {
    if (refusals.length === 0) return plan.refusal ?? this.#refuseRiskier(kind);
    if (plan.refusal !== null) {
      return { ...plan.refusal, message: [plan.refusal.message, ...refusals].join('; ') };
    }
    // A primary has every write. For any other target the loss is unknown, because the members that refused
    // may go on confirming the old primary's writes.
    const loss = this.shared.facts.state === 'primary' ? 0 : 'unknown';
    if (this.#options.force && isAccepted(loss, this.#options.acceptLoss)) {
      return this.#refuseRiskier('forced');
    }
    return {
      code: 'promotion-refused',
      message: refusals.join('; '),
      betterUrl: null,
      command: `${COMMANDS.promote} ${this.shared.facts.peerState().url} --force --accept-loss ${loss}`,
    };
  }

  /**
   * Refuses a promotion that has become riskier than the plan that the operator approved, for example because
   * the primary has died since.
   */
  #refuseRiskier(kind: PromotionKind): PromotionRefusal | null {
    const { expectKind, force, acceptLoss } = this.#options;
    // A failover that only completes an interrupted switchover can lose no write, because the old primary has
    // ended its epoch.
    const actual = kind === 'failover' && this.#ownEndedEpoch() !== undefined ? 'switchover' : kind;
    if (expectKind === undefined || RISK[actual] <= RISK[expectKind]) return null;
    const override = force ? ` --force${acceptLoss === null ? '' : ` --accept-loss ${acceptLoss}`}` : '';
    return {
      code: 'promotion-refused',
      message: `you agreed to ${WORDS[expectKind]}, but it would now be ${WORDS[actual]}: look at the new plan`,
      betterUrl: null,
      command: `${COMMANDS.promote} ${this.shared.facts.peerState().url}${override}`,
    };
  }

  /**
   * Asks every member for its vote. `busy` is set if one of them refused only because it was busy.
   *
   * Any unknown node in a voter's member list is asked too. It may be a new replica with the only surviving
   * copy of an acknowledged write.
   *
   * This finds every such replica, because one counts toward acknowledging writes only after all members have
   * confirmed a list that names it:
   * - If a voter confirmed that list before voting, its answer names the replica.
   * - Otherwise the replica does not count, because a voter confirms nothing after voting.
   */
  async #collect(
    known: readonly Member[],
    vote: Vote,
  ): Promise<{
    members: readonly Member[];
    answers: Map<string, PeerState>;
    refusals: string[];
    busy: ShiplogError | undefined;
  }> {
    const members = new Map(known.map((member) => [member.nodeId, member]));
    const asked = new Set([this.shared.facts.nodeId]);
    const answers = new Map<string, PeerState>();
    const refusals: string[] = [];
    let busy: ShiplogError | undefined;
    const ask = async (member: Member): Promise<void> => {
      try {
        const state = await this.shared.coordinator.peers.askVote(member, vote, this.#options.force);
        if (state.nodeId === member.nodeId && state.promises.at(-1)?.epoch.id === vote.epoch.id) {
          answers.set(member.nodeId, state);
        }
      } catch (error) {
        // The member counts as unreachable. A refusal is different: it carries the member's position, which
        // may be ahead of this node's.
        if (!isShiplogError(error) || error.code === 'peer-protocol') return;
        // The URL leads to the wrong node, such as a wiped one or this one, so the member is unreachable too.
        if (error.code === 'other-cluster' || error.code === 'duplicate-node') return;
        refusals.push(messageOf(error));
        if (error.code === 'promotion-under-way') busy = error;
        const reported = stateInRefusal(error);
        if (reported?.nodeId === member.nodeId) answers.set(member.nodeId, reported);
      }
    };
    for (;;) {
      for (const state of [this.shared.facts.peerState(), ...answers.values()]) {
        this.#addMembers(members, state);
      }
      const unasked = [...members.values()].filter(({ nodeId }) => !asked.has(nodeId));
      if (unasked.length === 0) return { members: [...members.values()], answers, refusals, busy };
      for (const { nodeId } of unasked) asked.add(nodeId);
      // Send only one request at a time to each URL, because a node refuses a second concurrent request as
      // busy. Two members share a URL when a wiped node is listed under both its old and its new id.
      await Promise.all(
        [...Map.groupBy(unasked, ({ url }) => url).values()].map(async (sharing) => {
          for (const member of sharing) await ask(member);
        }),
      );
    }
  }

  #newVote(kind: Vote['kind'], answers: ReadonlyMap<string, PeerState>, usedNumber = 0): Vote {
    const own = this.shared.facts.peerState();
    const numbers = epochNumbersOf([own, ...answers.values()]);
    const number = nextEpochNumber(this.shared.facts, this.shared.book, [...numbers, usedNumber]);
    return {
      kind,
      epoch: { number, id: randomId(this.shared.environment.random) },
      targetNodeId: own.nodeId,
      targetUrl: own.url,
    };
  }

  /**
   * Removes this node's own vote from disk first, so that the promotion can never complete. Only then may the
   * other members resume replication.
   */
  async #giveUp(vote: Vote, members: readonly Member[]): Promise<void> {
    await this.shared.coordinator.giveUp(vote);
    const others = members.filter((member) => member.nodeId !== this.shared.facts.nodeId);
    await Promise.all(others.map((member) => this.shared.coordinator.peers.askWithdraw(member, vote.epoch)));
  }

  async #open(
    kind: Candidacy['kind'],
    vote: Vote,
    { members, answers }: Pick<Asked, 'members' | 'answers'>,
    lost: PromotionOutcome['lost'],
    warnings: readonly string[],
  ): Promise<void> {
    this.#step('opening', `opening epoch ${vote.epoch.number}`);
    const outcome = await this.shared.coordinator.succeed({
      kind,
      epoch: vote.epoch,
      peers: [...answers.values()],
      consent: this.#options,
      lostCount: lost?.operations ?? 0,
      warnings,
      onWaiting: (reason) => this.#step('opening', reason),
    });
    if (outcome.kind === 'refused') {
      await this.#giveUp(vote, members);
      throw outcome.error;
    }
    this.#step('announcing', 'announcing the new primary to the members');
    this.#reportPromoted(outcome.kind, lost, outcome.warnings);
  }

  #reportPromoted(kind: PromotionKind, lost: PromotionOutcome['lost'], warnings: readonly string[]): void {
    const own = this.shared.facts.peerState();
    const epoch = own.history.current;
    if (epoch === undefined) throw new ShiplogError('not-ready', 'this node holds no data');
    const position = formatPosition({
      epochNumber: epoch.number,
      epochTag: epochTagOf(epoch.id),
      lsn: epoch.firstLsn,
    });
    this.#emit({
      type: 'promoted',
      kind,
      epoch: { number: epoch.number, id: epoch.id },
      position,
      nodeId: own.nodeId,
      url: own.url,
      lost,
      warnings,
    });
  }

  #step(step: PromotionStep, message: string): void {
    this.shared.logger.info('promotion', { step, detail: message });
    this.#emit({ type: 'step', step, message });
  }

  #refusalFrom(error: unknown): PromotionRefusal {
    const command = isShiplogError(error, 'promotion-under-way')
      ? `${COMMANDS.promote} ${this.shared.facts.peerState().url}`
      : null;
    return { code: codeOf(error), message: messageOf(error), betterUrl: null, command };
  }

  #refuse(refusal: PromotionRefusal): void {
    this.shared.logger.warn('the promotion was refused', {
      code: refusal.code,
      reason: refusal.message,
    });
    this.#emit({ type: 'refused', ...refusal });
  }
}

function isAhead(peer: PeerState, own: PeerState): boolean {
  const { kind } = judgePeer(own, peer);
  return kind === 'ahead' || kind === 'superseded';
}

function stateInRefusal(refusal: ShiplogError): PeerState | undefined {
  try {
    return parsePeerState(refusal.extra['state']);
  } catch {
    return undefined;
  }
}

function codeOf(error: unknown): string {
  return isShiplogError(error) ? error.code : 'internal';
}
