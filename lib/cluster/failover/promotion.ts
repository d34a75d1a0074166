/**
 * One promotion, carried out by its target: the command that asked for it may die.
 *
 *   switchover   promise to oneself ▶ the primary ends its epoch ▶ our log ends with that record ▶ open
 *   failover     promise to oneself ▶ all member replicas promise ▶ nobody is further ▶ open
 *
 * The promise to oneself names the epoch's random id and is durable first. Giving up means to
 * withdraw it durably: nothing can come of that id any more, so the others may go on.
 */
import type { Environment } from '../../env/environment.ts';
import type { Logger } from '../../env/observe/logger.ts';
import type { NodeFacts } from './node-facts.ts';
import type { Following } from './following.ts';
import type { EpochChanges } from './epoch-changes.ts';
import type { EpochRef } from '../../protocol/epoch-history.ts';
import { ShiplogError, isShiplogError, messageOf } from '../../base/errors.ts';
import { COMMANDS } from '../../base/installation.ts';
import { LIMITS } from '../../base/limits.ts';
import { epochTagOf, formatPosition } from '../../protocol/position.ts';
import { deadlineAfter, sleep } from '../../env/time/clock.ts';
import { randomId } from '../../env/random.ts';
import type { Member } from '../membership/member-list.ts';
import type { RoleChange } from './change-lock.ts';
import type { Failover } from './failover.ts';
import { type PeerState, forgetfulTargets, parsePeerState } from './peer-state.ts';
import type { Vote } from './vote-book.ts';
import type {
  PromoteEvent,
  PromoteOptions,
  PromotionKind,
  PromotionOutcome,
  PromotionRefusal,
  PromotionStep,
} from '../../protocol/promotion-document.ts';
import {
  type JudgedPromotion,
  type PromotionFacts,
  isAccepted,
  judgePromotion,
  positionOf,
} from './promotion-plan.ts';

/** For the record that ends the epoch to arrive here, with writes waiting. */
const CATCH_UP_TIMEOUT_MS = 10_000;

/** What others said, and who there is to say something. */
type Asked = Pick<PromotionFacts, 'members' | 'answers' | 'newcomers'>;

const ASK_AGAIN_MS = 100;

const PROMOTING: RoleChange = { kind: 'promotion', activity: 'promoting itself' };

const RISK: Readonly<Record<PromotionKind, number>> = { none: 0, switchover: 1, failover: 2, forced: 3 };
const WORDS: Readonly<Record<PromotionKind, string>> = {
  none: 'no change',
  switchover: 'a switchover',
  failover: 'a failover',
  forced: 'a forced failover',
};

export interface PromotionParts {
  readonly environment: Environment;
  readonly logger: Logger;
  readonly facts: NodeFacts;
  readonly following: Pick<Following, 'pause'>;
  readonly epochs: Pick<EpochChanges, 'untilEnded' | 'openEpoch'>;
  readonly failover: Failover;
}

export class Promotion {
  readonly #parts: PromotionParts;
  readonly #facts: NodeFacts;
  readonly #failover: Failover;
  readonly #options: PromoteOptions;
  readonly #emit: (event: PromoteEvent) => void;

  constructor(parts: PromotionParts, options: PromoteOptions, emit: (event: PromoteEvent) => void) {
    this.#parts = parts;
    this.#facts = parts.facts;
    this.#failover = parts.failover;
    this.#options = options;
    this.#emit = emit;
  }

  /** Runs to its end; what goes wrong is said by a `refused` event. */
  async run(): Promise<void> {
    this.#failover.peers.beginPromotion();
    try {
      const judged = await this.#plan();
      this.#emit({ type: 'plan', plan: judged.plan });
      if (this.#options.isDryRun) return;
      const refusal = this.#refusalOf(judged, []);
      if (refusal !== null) return this.#refuse(refusal);
      await this.#failover.exclusivelySoon(PROMOTING, () => this.#carryOut(judged));
    } catch (error) {
      this.#refuse(this.#refusalFrom(error));
      // What it left standing is settled now, not in a second.
      this.#failover.wake();
    } finally {
      this.#failover.peers.endPromotion();
    }
  }

  async #plan(): Promise<JudgedPromotion> {
    // What can be seen in the middle of another promotion of this node is no reason for anything: that one
    // decides.
    const isUnderWay = this.#failover.changeUnderWay?.kind === 'promotion';
    const judged = await this.#judgeAfterSilence();
    if (!isUnderWay || judged.plan.refusal === null) return judged;
    return {
      ...judged,
      plan: { ...judged.plan, refusal: this.#refusalFrom(this.#failover.busyWith(PROMOTING)) },
    };
  }

  /** A primary that has just died still seems to be there to those whose connections have not broken. */
  async #judgeAfterSilence(): Promise<JudgedPromotion> {
    const { clock } = this.#parts.environment;
    const endMs = clock.monotonicMs() + LIMITS.primarySilentMs + LIMITS.heartbeatIntervalMs;
    for (;;) {
      const judged = this.#judge(await this.#askEveryone(), false);
      if (!judged.waitsForSilence || clock.monotonicMs() >= endMs) return judged;
      await sleep(clock, ASK_AGAIN_MS);
    }
  }

  /**
   * Also members that only others know: a primary may have taken one in while we were cut off. Each is looked
   * for at all addresses that may be its own, and named with the one where it answered.
   */
  async #askEveryone(): Promise<Asked> {
    const { peerUrls, upstreamUrl, nodeId } = this.#facts;
    const peerState = this.#facts.peerState();
    const members = new Map(peerState.members.map((member) => [member.nodeId, member]));
    members.set(peerState.nodeId, { nodeId: peerState.nodeId, name: peerState.name, url: peerState.url });
    for (const state of [peerState, ...this.#failover.strangers]) this.#addMembers(members, state);
    const heard = new Map<string, PeerState>();
    const askedUrls = new Set<string>();
    for (let knownCount = 0; knownCount < members.size;) {
      knownCount = members.size;
      const memberUrls = [...members.values()].flatMap((member) =>
        member.nodeId === nodeId ? [] : [member.url],
      );
      const urls = [...memberUrls, ...peerUrls, ...(upstreamUrl === null ? [] : [upstreamUrl])].filter(
        (url) => !askedUrls.has(url),
      );
      for (const url of urls) askedUrls.add(url);
      for (const answer of (await this.#failover.peers.askStates(urls)).values()) {
        heard.set(answer.nodeId, answer);
      }
      for (const answer of heard.values()) {
        if (members.has(answer.nodeId) && answer.clusterId === peerState.clusterId) {
          this.#addMembers(members, answer);
        }
      }
    }
    const answers = new Map(
      [...heard].filter(([each, { clusterId }]) => members.has(each) && clusterId === peerState.clusterId),
    );
    // Another promotion may have begun since they answered.
    const forgetful = forgetfulTargets([this.#facts.peerState(), ...answers.values()]);
    for (const answer of (await this.#failover.peers.askStates(forgetful.map(({ url }) => url))).values()) {
      if (answers.has(answer.nodeId)) answers.set(answer.nodeId, answer);
    }
    return {
      members: [...members.values()].map((member) => ({
        ...member,
        url: answers.get(member.nodeId)?.url ?? member.url,
      })),
      answers,
      newcomers: [...heard.values()].filter(({ clusterId }) => clusterId === null),
    };
  }

  /** Whom a node knows. No more than there can be. */
  #addMembers(members: Map<string, Member>, { members: listed, promises }: PeerState): void {
    // To whom a node is promised may have opened its epoch, also where no list names it any more.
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

  #judge(asked: Asked, havePromised: boolean): JudgedPromotion {
    const own = this.#facts.peerState();
    return judgePromotion({
      own,
      ...asked,
      primaryNodeId: this.#primaryNodeId(own, asked.answers),
      fenceReason: this.#facts.fenceReason,
      tableDamage: this.#facts.tableDamage,
      keepsStep: this.#facts.keepsStep,
      options: this.#options,
      havePromised,
    });
  }

  /** The primary of the last epoch that anybody heard of: the one that need not promise when it is gone. */
  #primaryNodeId(own: PeerState, answers: ReadonlyMap<string, PeerState>): string | null {
    if (own.history.current !== undefined && this.#facts.term.lastEpochId === own.history.current.id) {
      return own.nodeId;
    }
    let heard = own.heard;
    for (const peer of answers.values()) {
      if (peer.state === 'primary' && peer.history.current?.number === own.history.current?.number) {
        return peer.nodeId;
      }
      if (peer.heard !== null && (heard === null || peer.heard.epoch.number > heard.epoch.number)) {
        heard = peer.heard;
      }
    }
    return heard?.primaryNodeId ?? null;
  }

  async #carryOut(planned: JudgedPromotion): Promise<void> {
    if (planned.kind === 'none') return this.#sayPrimary('none', null, []);
    // Asked again within the change: nobody else changes this node's role from here on.
    const asked = await this.#askEveryone();
    const judged = this.#judge(asked, false);
    const refusal = this.#refusalOf(judged, []);
    if (refusal !== null) return this.#refuse(refusal);
    switch (judged.kind) {
      case 'none':
        return this.#sayPrimary('none', null, []);
      case 'switchover':
        return this.#switchOver(judged.primary!, asked);
      case 'failover':
      case 'forced':
        if (this.#ownEndedEpoch() !== undefined) {
          return this.#open('switchover', this.#ownEndedEpoch()!, null, []);
        }
        return this.#failOver(asked);
    }
  }

  /** A switchover that was interrupted after the primary had ended its epoch for us. */
  #ownEndedEpoch(): EpochRef | undefined {
    const { ended, nodeId } = this.#facts;
    const { own } = this.#failover.book;
    return ended !== undefined && ended.targetNodeId === nodeId && own?.epoch.id === ended.nextEpoch.id
      ? ended.nextEpoch
      : undefined;
  }

  async #switchOver(primary: PeerState, { members, answers }: Asked): Promise<void> {
    const promise = this.#newPromise('switchover', answers);
    await this.#failover.book.make(promise);
    this.#step('stopping-writes', `${primary.name} finishes the writes it has taken and ends its epoch`);
    try {
      await this.#failover.peers.askHandover(primary, promise.epoch);
    } catch (error) {
      // A refusal is certain. Without an answer the epoch may have ended all the same: then our log says so.
      if (isShiplogError(error) && error.code !== 'peer-protocol' && error.code !== 'outcome-unknown') {
        await this.#giveUp(promise, []);
        return this.#refuse(this.#refusalFrom(error));
      }
      this.#parts.logger.warn('no answer to the handover; waiting for the end of the epoch in the log', {
        reason: messageOf(error),
      });
    }
    this.#step('catching-up', 'taking what is left of the log');
    if (!(await this.#isEndedInTime(promise.epoch.id))) {
      await this.#giveUp(promise, members);
      return this.#refuse({
        code: 'promotion-refused',
        message:
          `${primary.name} did not hand over within ${CATCH_UP_TIMEOUT_MS} ms: ` +
          `the switchover is cancelled, and ${primary.name} takes writes again as soon as it hears of ` +
          'that',
        betterUrl: null,
        command: `${COMMANDS.promote} ${this.#facts.peerState().url}`,
      });
    }
    await this.#open('switchover', promise.epoch, null, []);
  }

  async #isEndedInTime(epochId: string): Promise<boolean> {
    const deadline = deadlineAfter(
      this.#parts.environment.clock,
      CATCH_UP_TIMEOUT_MS,
      () => new Error('the deadline'),
    );
    try {
      await this.#parts.epochs.untilEnded(epochId, deadline.signal);
      return true;
    } catch {
      return false;
    } finally {
      deadline.cancel();
    }
  }

  async #failOver({ members: known, answers: before, newcomers }: Asked): Promise<void> {
    const isPrimary = this.#facts.state === 'primary';
    const promise = this.#newPromise('failover', before);
    await this.#failover.book.make(promise);
    if (!isPrimary) await this.#parts.following.pause();
    this.#step('collecting-promises', 'the other replicas stop following and say where they are');
    const { members, answers, refusals, busy } = await this.#collect(known, promise);
    const judged = this.#judge({ members, answers, newcomers }, true);
    const refusal = this.#refusalOf(judged, refusals);
    if (refusal !== null) {
      await this.#giveUp(promise, members);
      // Who is busy can be asked in a moment: no reason to force anything.
      return this.#refuse(
        busy === undefined || refusal.betterUrl !== null ? refusal : this.#refusalFrom(busy),
      );
    }
    const own = this.#facts.peerState();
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
      promise.epoch,
      lost,
      judged.plan.warnings,
    );
  }

  /** `refusals`: why others would not promise themselves. */
  #refusalOf({ plan, kind }: JudgedPromotion, refusals: readonly string[]): PromotionRefusal | null {
    if (refusals.length === 0) return plan.refusal ?? this.#refuseRiskier(kind);
    if (plan.refusal !== null) {
      return { ...plan.refusal, message: [plan.refusal.message, ...refusals].join('; ') };
    }
    // Whoever has made no promise may go on confirming writes of the old primary; where that is this node, it
    // holds them itself.
    const loss = this.#facts.state === 'primary' ? 0 : 'unknown';
    if (this.#options.force && isAccepted(loss, this.#options.acceptLoss)) {
      return this.#refuseRiskier('forced');
    }
    return {
      code: 'promotion-refused',
      message: refusals.join('; '),
      betterUrl: null,
      command: `${COMMANDS.promote} ${this.#facts.peerState().url} --force --accept-loss ${loss}`,
    };
  }

  /** Between the plan that somebody said yes to and now, the primary may have died. */
  #refuseRiskier(kind: PromotionKind): PromotionRefusal | null {
    const { expectKind, force, acceptLoss } = this.#options;
    // What is left of a switchover that the primary has ended its epoch for loses nothing.
    const actual = kind === 'failover' && this.#ownEndedEpoch() !== undefined ? 'switchover' : kind;
    if (expectKind === undefined || RISK[actual] <= RISK[expectKind]) return null;
    const override = force ? ` --force${acceptLoss === null ? '' : ` --accept-loss ${acceptLoss}`}` : '';
    return {
      code: 'promotion-refused',
      message: `you agreed to ${WORDS[expectKind]}, but it would now be ${WORDS[actual]}: look at the new plan`,
      betterUrl: null,
      command: `${COMMANDS.promote} ${this.#facts.peerState().url}${override}`,
    };
  }

  /**
   * Everybody who answers with a promise; the reasons of those who refused; one of those who only could not
   * at this moment. A newcomer may have got into the lists of members since `known` were asked, and confirm
   * writes alone from then on. Whoever has promised confirms no list any more, so what the lists say now is
   * all.
   */
  async #collect(
    known: readonly Member[],
    promise: Vote,
  ): Promise<{
    members: readonly Member[];
    answers: Map<string, PeerState>;
    refusals: string[];
    busy: ShiplogError | undefined;
  }> {
    const members = new Map(known.map((member) => [member.nodeId, member]));
    const asked = new Set([this.#facts.nodeId]);
    const answers = new Map<string, PeerState>();
    const refusals: string[] = [];
    let busy: ShiplogError | undefined;
    const ask = async (member: Member): Promise<void> => {
      try {
        const state = await this.#failover.peers.askPromise(member, promise, this.#options.force);
        if (state.nodeId === member.nodeId && state.promises.at(-1)?.epoch.id === promise.epoch.id) {
          answers.set(member.nodeId, state);
        }
      } catch (error) {
        // It answered, but gave no promise: where it is still counts, as a reason against.
        if (!isShiplogError(error) || error.code === 'peer-protocol') return;
        // Somebody else answers at that URL, for instance a node on an empty disk, or this one: the member
        // itself is silent.
        if (error.code === 'other-cluster' || error.code === 'duplicate-node') return;
        refusals.push(messageOf(error));
        if (error.code === 'promotion-under-way') busy = error;
        const told = toldState(error);
        if (told?.nodeId === member.nodeId) answers.set(member.nodeId, told);
      }
    };
    for (;;) {
      for (const state of [this.#facts.peerState(), ...answers.values()]) this.#addMembers(members, state);
      const unasked = [...members.values()].filter(({ nodeId }) => !asked.has(nodeId));
      if (unasked.length === 0) return { members: [...members.values()], answers, refusals, busy };
      for (const { nodeId } of unasked) asked.add(nodeId);
      // Where a node was emptied, two members have one address: while it answers for the one, it is busy for
      // the other.
      await Promise.all(
        [...Map.groupBy(unasked, ({ url }) => url).values()].map(async (sharing) => {
          for (const member of sharing) await ask(member);
        }),
      );
    }
  }

  #newPromise(kind: Vote['kind'], answers: ReadonlyMap<string, PeerState>): Vote {
    const own = this.#facts.peerState();
    // Where a log was ended, its target may have opened the next epoch, and be gone.
    const numbers = [own, ...answers.values()].flatMap((peer) => [
      (peer.history.current?.number ?? 0) + (peer.isEnded ? 1 : 0),
      ...peer.promises.map(({ epoch }) => epoch.number),
      peer.heard?.epoch.number ?? 0,
    ]);
    const number = this.#failover.nextNumber(numbers);
    return {
      kind,
      epoch: { number, id: randomId(this.#parts.environment.random) },
      targetNodeId: own.nodeId,
      targetUrl: own.url,
    };
  }

  /** Durable before anybody is told: from here on nothing can come of the promise. */
  async #giveUp(promise: Vote, members: readonly Member[]): Promise<void> {
    await this.#failover.giveUp(promise);
    const others = members.filter((member) => member.nodeId !== this.#facts.nodeId);
    await Promise.all(others.map((member) => this.#failover.peers.askWithdraw(member, promise.epoch)));
  }

  async #open(
    kind: Exclude<PromotionKind, 'none'>,
    epoch: EpochRef,
    lost: PromotionOutcome['lost'],
    warnings: readonly string[],
  ): Promise<void> {
    this.#step('opening', `opening epoch ${epoch.number}`);
    const { acceptLoss } = this.#options;
    const afterLsn = this.#facts.peerState().end.lsn;
    // In the log also where nobody hears the end of the promotion: what was given up, and what the promises
    // cover.
    this.#parts.logger.info('opening an epoch', {
      kind,
      epoch: epoch.number,
      epochId: epoch.id,
      afterLsn,
      announcedLsn: afterLsn + (lost?.operations ?? 0),
      warnings: warnings.join('; '),
    });
    await this.#parts.epochs.openEpoch(
      kind,
      epoch,
      kind !== 'forced' ? 0 : acceptLoss === 'unknown' ? null : acceptLoss,
      (reason) => this.#step('opening', reason),
    );
    // Said at once: whether the others can be told does not change it, and they are told until they know.
    this.#step('announcing', 'telling the members');
    void this.#failover.announce();
    this.#sayPrimary(kind, lost, warnings);
  }

  #sayPrimary(kind: PromotionKind, lost: PromotionOutcome['lost'], warnings: readonly string[]): void {
    const own = this.#facts.peerState();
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
    this.#parts.logger.info('promotion', { step, detail: message });
    this.#emit({ type: 'step', step, message });
  }

  #refusalFrom(error: unknown): PromotionRefusal {
    const command = isShiplogError(error, 'promotion-under-way')
      ? `${COMMANDS.promote} ${this.#facts.peerState().url}`
      : null;
    return { code: codeOf(error), message: messageOf(error), betterUrl: null, command };
  }

  #refuse(refusal: PromotionRefusal): void {
    this.#parts.logger.warn('the promotion was refused', { code: refusal.code, reason: refusal.message });
    this.#emit({ type: 'refused', ...refusal });
  }
}

/**
 * What a node that refused says of itself; undefined where that makes no sense: the refusal stands without
 * it.
 */
function toldState(refusal: ShiplogError): PeerState | undefined {
  try {
    return parsePeerState(refusal.extra['state']);
  } catch {
    return undefined;
  }
}

function codeOf(error: unknown): string {
  return isShiplogError(error) ? error.code : 'internal';
}
