/**
 * The node's part in changes of the primary: answers other nodes, watches them, and decides whom to
 * follow. Decisions rest on histories (judge-peer); `FailoverParts` execute them. One change at a time: while
 * one runs, requests for another are refused.
 *
 *   /peer/state     both sides learn each other's history; a later epoch fences, a primary is followed
 *   /peer/promise   a replica gives itself to a promotion, durably, before it says where it is
 *   /peer/withdraw  the target gave that promotion up
 *   /peer/handover  the primary ends its epoch for a target
 *
 * Every second the members are asked who have no live stream to us, or all where we follow nobody.
 */
import type { NodeFacts } from './node-facts.ts';
import type { FenceKind, Fencing } from './fencing.ts';
import type { Following } from './following.ts';
import type { EpochChanges } from './epoch-changes.ts';
import type { DataReplacement } from '../bootstrap/data-replacement.ts';
import { type Epoch, type EpochRef, isEpochRef, isWithinReach } from '../../protocol/epoch-history.ts';
import { type ErrorCode, ShiplogError, isDiskFull } from '../../base/errors.ts';
import { isId } from '../../base/id.ts';
import { LIMITS } from '../../base/limits.ts';
import { type Timer, sleep } from '../../env/time/clock.ts';
import { randomId } from '../../env/random.ts';
import type { TransportRequest, TransportResponse } from '../../env/network/transport.ts';
import { LogOnce } from '../../env/observe/log-once.ts';
import { commitsWrites } from '../role-machine.ts';
import { ChangeLock, type RoleChange } from './change-lock.ts';
import { isPrimary, isClone, mayGiveWay } from './find-clone.ts';
import { judgePeer, sharedWith } from './judge-peer.ts';
import { peerAnswer, readPeerCall } from './peer-calls.ts';
import { PeerQuestions, type PeerQuestionsParts } from './peer-questions.ts';
import {
  type PeerState,
  encodePeerState,
  hasForgotten,
  hasHeardLess,
  parsePeerState,
  parsePromise,
} from './peer-state.ts';
import type { Vote, VoteBook } from './vote-book.ts';
import { SWITCHOVER_BEHIND_MAX } from './promotion-plan.ts';

/** The interval between rounds after a handover. It is short because writes wait for the outcome. */
const HANDED_OVER_INTERVAL_MS = 200;
/** How long `askBriefly` waits for a member's answer. Writes wait during that time. */
const BRIEFLY_MS = 300;
/** The most peer states that are kept between rounds. A member whose state is evicted still gets polled. */
const TOLD_MAX = 32;
/** The most open votes that a node keeps. A vote is open until its promotion succeeds or is withdrawn. */
const PROMISES_MAX = 64;

export interface FailoverParts extends PeerQuestionsParts {
  readonly fencing: Pick<Fencing, 'fence' | 'untilIdle' | 'diverge' | 'isRejoinAllowed'>;
  readonly following: Following;
  readonly epochs: Pick<EpochChanges, 'endEpoch' | 'openEpoch'>;
  readonly replacement: Pick<DataReplacement, 'setAside'>;
  /** Removes a node that will never return from the member list. */
  readonly dropMember: (nodeId: string) => Promise<void>;
  /** Is called before each periodic round, about once a second. */
  readonly onTick: () => void;
}

export class Failover {
  readonly peers: PeerQuestions;
  readonly #parts: FailoverParts;
  readonly #facts: NodeFacts;
  readonly #book: VoteBook;
  /** The states that peers have reported since the last round, by node id. */
  readonly #told = new Map<string, PeerState>();
  /** The nodes that have reported a state but are not in this node's member list. */
  readonly #strangers = new Map<string, { readonly state: PeerState; readonly heardMs: number }>();
  readonly #lock: ChangeLock;
  #timer: Timer | undefined;
  #isRound = false;
  #isWanted = false;
  /** Makes the current round stop waiting, and continue with the answers that it already has. */
  #stopAsking = (): void => {};
  #round: Promise<void> = Promise.resolve();
  #isStopped = false;
  readonly #trouble: LogOnce;
  readonly #addressTrouble: LogOnce;
  /** Another primary that runs with this node's id. This node may have to yield to it. */
  #clone: PeerState | undefined;
  #term: { readonly epochId: string | null; readonly lsn: number } | undefined;

  constructor(parts: FailoverParts) {
    this.#parts = parts;
    this.#facts = parts.facts;
    this.#book = parts.book;
    this.#lock = new ChangeLock(parts.environment.clock, (holder) => this.busyWith(holder));
    this.peers = new PeerQuestions(parts);
    this.peers.onOwnId = (answer) => this.#noteOwnId(answer);
    this.#trouble = new LogOnce(parts.logger, 'the change of role did not succeed; trying again');
    this.#addressTrouble = new LogOnce(parts.logger, 'the primary is out of reach');
  }

  get book(): VoteBook {
    return this.#book;
  }

  /** Returns the reason why this node cannot take up its role, if there is one. */
  get trouble(): string | undefined {
    return this.#trouble.reason ?? this.#addressTrouble.reason;
  }

  // ——— polling the members ———

  start(): void {
    this.#schedule();
    this.wake();
  }

  async stop(): Promise<void> {
    this.#isStopped = true;
    this.#timer?.cancel();
    await this.#round;
  }

  #schedule(): void {
    const { clock, random } = this.#parts.environment;
    // The interval has jitter, so that nodes that lost the same primary do not poll in lockstep.
    const intervalMs =
      this.#facts.state === 'handed-over' ? HANDED_OVER_INTERVAL_MS : LIMITS.heartbeatIntervalMs;
    this.#timer = clock.setTimer(intervalMs * (0.75 + random.uniform() / 2), () => {
      this.#parts.onTick();
      this.wake();
      if (!this.#isStopped) this.#schedule();
    });
  }

  /** Starts a round now, or right after the current round, because the cluster may have changed. */
  wake(): void {
    this.#isWanted = true;
    if (this.#isRound || this.#isStopped) return;
    this.#isRound = true;
    this.#round = this.#rounds();
  }

  async #rounds(): Promise<void> {
    while (this.#isWanted && !this.#isStopped) {
      this.#isWanted = false;
      try {
        await this.#look();
        this.#trouble.end();
      } catch (error) {
        // The next round tries again. The log and the status show the operator why the change is delayed.
        this.#trouble.note(error);
      }
    }
    this.#isRound = false;
  }

  async #look(): Promise<void> {
    // Record the votes before polling. A target's answer proves a withdrawal only if the request was sent
    // after the vote: an older answer lacks the vote simply because the vote did not exist yet.
    const before: Before = {
      promiseIds: this.#book.promises.map(({ epoch }) => epoch.id),
      endedId: this.#facts.ended?.nextEpoch.id,
    };
    const { promise: enough, resolve } = Promise.withResolvers<void>();
    this.#stopAsking = resolve;
    const asked = await this.peers.askAround(this.#told, enough);
    const states = new Map([...this.#told, ...asked]);
    this.#told.clear();
    if (this.#clone !== undefined && this.changeUnderWay === undefined && !this.#isStopped) {
      return this.#settleWithClone(this.#clone);
    }
    if (this.#isStopped || (states.size === 0 && !this.#hasOwnPromise())) return;
    const peers = [...states.values()];
    this.#judgeAsPrimary(peers);
    await this.#noteMoved(peers);
    if (this.changeUnderWay !== undefined) return;
    await this.#dropReplaced(peers);
    await this.exclusively({ kind: 'search', activity: 'looking for the primary' }, async () => {
      await this.#settleOwnPromise(peers, before);
      await this.#decide(peers, asked, before);
    });
  }

  /**
   * Updates the members' URLs from their own reports while no primary supplies the member list. A promotion
   * has to reach each member at its current URL.
   */
  async #noteMoved(peers: readonly PeerState[]): Promise<void> {
    const { members } = this.#parts;
    const { state } = this.#facts;
    if (commitsWrites(state) || this.#facts.peerState().isFollowing) return;
    for (const peer of peers) {
      const known = members.all.find(({ nodeId }) => nodeId === peer.nodeId);
      if (known === undefined || known.url === peer.url) continue;
      await members.add(peer).catch((error: unknown) => {
        // The new URL stays in memory, and is saved once the disk has free space.
        if (!isDiskFull(error)) throw error;
      });
    }
  }

  /**
   * Polls the members briefly, and fences this node if it has been replaced. The primary calls this before it
   * acknowledges writes that no replica has.
   */
  async askBriefly(): Promise<void> {
    await this.announce(sleep(this.#parts.environment.clock, BRIEFLY_MS)).catch((error: unknown) =>
      this.#trouble.note(error),
    );
  }

  /**
   * Sends this node's state to all members and configured peers, and fences this node if an answer requires
   * it.
   * @param enough ends the wait for further answers when it resolves.
   */
  async announce(enough?: Promise<void>): Promise<void> {
    const { members } = this.#parts;
    const { nodeId, peerUrls } = this.#facts;
    const memberUrls = members.all.filter((member) => member.nodeId !== nodeId).map((member) => member.url);
    const answers = await this.peers.askStates([...memberUrls, ...peerUrls], enough);
    for (const state of answers.values()) this.#noteTold(state);
    this.#judgeAsPrimary([...answers.values()]);
  }

  #noteTold(state: PeerState): void {
    setLast(this.#told, state.nodeId, state);
    const isKnown = this.#parts.members.all.some(({ nodeId }) => nodeId === state.nodeId);
    if (!isKnown) {
      setLast(this.#strangers, state.nodeId, { state, heardMs: this.#parts.environment.clock.monotonicMs() });
    }
  }

  /**
   * Returns the nodes of this cluster that reported recently but are missing from this node's member list.
   * They may have joined while this node was away, so a promotion must ask them. A node that knows only an
   * older position of the primary is left out: it has been removed from the cluster, and its member list is
   * stale.
   */
  get strangers(): readonly PeerState[] {
    const sinceMs = this.#parts.environment.clock.monotonicMs() - LIMITS.peerSilentMs;
    const own = this.#facts.peerState();
    return [...this.#strangers.values()].flatMap(({ state, heardMs }) =>
      heardMs >= sinceMs && state.clusterId === own.clusterId && !hasHeardLess(state, own) ? [state] : [],
    );
  }

  // ——— acting on the peers' states ———

  /**
   * Fences this node if a peer's state requires it. This does not wait for the change lock, because no write
   * may be acknowledged once the evidence has arrived.
   */
  #judgeAsPrimary(peers: readonly PeerState[]): void {
    for (const peer of peers) {
      const { state } = this.#facts;
      if (state !== 'primary' && state !== 'handing-over' && state !== 'starting') return;
      this.judgeRival(peer);
    }
  }

  /**
   * Removes the old ids of wiped nodes. A wiped node returns with the same name and URL but a new id. Its old
   * id never answers again, which keeps new members from being settled and blocks unforced failovers.
   *
   * The old disk may still come back, with its old member list, and be promoted. A failover skips the
   * primary, so at least two other settled members must exist: one of them is then asked, and names the
   * successor.
   */
  async #dropReplaced(peers: readonly PeerState[]): Promise<void> {
    const { members, logger } = this.#parts;
    if (this.#facts.state !== 'primary') return;
    const own = this.#facts.peerState();
    const termStartLsn = this.#termStartLsn(own);
    // A settled member has coexisted with all other members, so it replaces none of them, even if it has the
    // same name.
    const isNew = (peer: PeerState): boolean =>
      members.all.some(({ nodeId, isSettled }) => nodeId === peer.nodeId && isSettled !== true);
    const present = [own, ...peers.filter((peer) => peer.isReady && peer.isFollowing)].filter(isNew);
    for (const { nodeId, name, url } of members.all) {
      const holdsAll = (peer: PeerState | undefined): boolean =>
        peer !== undefined && peer.end.lsn >= (this.#facts.confirmedLsn(nodeId) ?? termStartLsn);
      const successor = present.find(
        (peer) => peer.nodeId !== nodeId && peer.name === name && peer.url === url && holdsAll(peer),
      );
      if (successor === undefined) continue;
      const witnesses = members.all.filter(
        (member) =>
          member.isSettled === true && member.nodeId !== nodeId && member.nodeId !== successor.nodeId,
      );
      if (witnesses.length < 2) continue;
      // The URL that the successor reports is no proof: the successor must actually answer at that URL.
      if (successor !== own && !holdsAll((await this.peers.askStates([url])).get(successor.nodeId))) continue;
      // A member that is still streaming has only lost its URL, and may confirm writes that no other replica
      // has.
      if (this.#facts.state !== 'primary' || this.#facts.isStreamingTo(nodeId)) continue;
      logger.info('a member has come back with a new node id: its former id is removed from the members', {
        member: name,
        url,
        formerNodeId: nodeId,
      });
      await this.#parts.dropMember(nodeId);
    }
  }

  /**
   * Returns the end of the log at the first call in this term. A member that has not connected since this
   * node started or became the primary cannot have confirmed a later LSN.
   */
  #termStartLsn({ end }: PeerState): number {
    const epochId = this.#facts.term.lastEpochId;
    const term = this.#term?.epochId === epochId ? this.#term : { epochId, lsn: end.lsn };
    this.#term = term;
    return term.lsn;
  }

  /**
   * Handles a state that carries this node's id. Two clones that could not reach each other at startup may
   * both have become the primary.
   */
  #noteOwnId(answer: PeerState): void {
    const { state } = this.#facts;
    const own = this.#facts.peerState();
    if (
      (!commitsWrites(state) && state !== 'fenced') ||
      !isPrimary(answer) ||
      !isClone(own, answer) ||
      !mayGiveWay(own, answer)
    ) {
      return;
    }
    this.#clone = answer;
    this.wake();
  }

  async #settleWithClone(clone: PeerState): Promise<void> {
    this.#clone = undefined;
    const activity = 'finding out which of two primaries with its id stays';
    await this.exclusively({ kind: 'other', activity }, () =>
      this.#parts.following.yieldToClone(clone, false),
    );
  }

  /**
   * Fences this node, which is the primary or about to be, if the peer's history requires it.
   * @returns true if this node was fenced.
   */
  judgeRival(peer: PeerState): boolean {
    const own = this.#facts.peerState();
    const verdict = judgePeer(own, peer);
    const who = `${peer.name} (${peer.url})`;
    switch (verdict.kind) {
      case 'superseded':
        this.#fence(
          'superseded',
          `${who} holds epoch ${peer.history.current!.number}, ` +
            `which was opened after LSN ${verdict.forkLsn} of this node's history`,
        );
        return true;
      case 'conflict':
        this.#fence(
          'conflict',
          `${who} and this node each have an epoch ${peer.history.current!.number} of their own: ` +
            'promote one of the two',
        );
        return true;
      case 'ahead':
        this.#fence(
          'lost-data',
          `${who} holds epoch ${own.history.current!.number} up to LSN ${peer.end.lsn}, this node, ` +
            `its primary, only up to ${own.end.lsn}: this node has lost durable data; ` +
            `promote ${peer.url}`,
        );
        return true;
      case 'foreign':
      case 'same-epoch':
      case 'behind':
        return false;
    }
  }

  #fence(kind: FenceKind, reason: string): void {
    this.#parts.fencing.fence(kind, reason);
    this.wake();
  }

  async #decide(
    peers: readonly PeerState[],
    asked: ReadonlyMap<string, PeerState>,
    before: Before,
  ): Promise<void> {
    const { state } = this.#facts;
    switch (state) {
      case 'following':
      case 'handed-over':
      case 'promised':
      case 'fenced':
      case 'diverged':
      case 'bootstrapping':
        break;
      case 'starting':
      case 'primary':
      case 'handing-over':
      case 'stopping':
      case 'failed':
        return;
    }
    if (state === 'fenced') {
      await this.#parts.fencing.untilIdle();
      if (this.#facts.state !== 'fenced') return;
    }
    const primary = this.#primaryAmong(peers);
    if (primary !== undefined) return this.#turnTo(primary, peers, asked);
    // Release withdrawn votes in every state, not only in `promised`: any open failover vote keeps this node
    // from following a primary with a lower epoch number.
    await this.#releaseIfWithdrawn(asked, before);
    if (state === 'handed-over' && !this.#isOvertaken(peers)) await this.#takeBackIfWithdrawn(asked, before);
    if (state === 'following' && !this.#facts.peerState().isFollowing) this.#parts.following.reconnect();
  }

  #hasOwnPromise(): boolean {
    return this.#book.own !== undefined;
  }

  /**
   * Resolves a promotion of this node that an error or a crash interrupted, so that the voters do not wait
   * forever. The promotion is finished if the old primary ended its epoch for it and no peer has opened a
   * later epoch. Otherwise it is withdrawn. The caller holds the change lock, so no promotion is running.
   */
  async #settleOwnPromise(peers: readonly PeerState[], before: Before): Promise<void> {
    const { own: promise } = this.#book;
    const { state, ended } = this.#facts;
    // A vote that was cast after the poll began waits for the next round, which has fresh peer states.
    if (promise === undefined || !before.promiseIds.includes(promise.epoch.id)) return;
    if (state === 'starting' || state === 'stopping' || state === 'failed') return;
    if (
      (state === 'following' || state === 'promised') &&
      ended?.nextEpoch.id === promise.epoch.id &&
      !this.#isOvertaken(peers)
    ) {
      this.#parts.logger.warn('finishing a promotion of this node that was interrupted', {
        epoch: promise.epoch.number,
      });
      await this.#parts.epochs.openEpoch('switchover', promise.epoch, 0);
      void this.announce();
      return;
    }
    if (this.#facts.peerState().history.find(promise.epoch.id) === undefined) {
      this.#parts.logger.warn('giving up a promotion of this node that was interrupted', {
        epoch: promise.epoch.number,
      });
    }
    await this.giveUp(promise);
  }

  /** Returns true if a peer has opened a later epoch. This node must then not open an epoch itself. */
  #isOvertaken(peers: readonly PeerState[]): boolean {
    const own = this.#facts.peerState();
    return peers.some((peer) => judgePeer(own, peer).kind === 'superseded');
  }

  /** Withdraws a vote durably. If no vote remains, this node resumes following. */
  async giveUp({ epoch }: Vote): Promise<void> {
    await this.#book.withdraw(epoch.id);
    if (this.#facts.state === 'promised' && this.#book.promise === null) this.#parts.following.resume();
  }

  /** Returns the primary with the latest epoch among those that this node's votes allow it to follow. */
  #primaryAmong(peers: readonly PeerState[]): PeerState | undefined {
    const own = this.#facts.peerState();
    let found: PeerState | undefined;
    for (const peer of peers) {
      if (peer.state !== 'primary') continue;
      const { kind } = judgePeer(own, peer);
      if (kind === 'foreign' || kind === 'behind' || kind === 'conflict') continue;
      const epoch = peer.history.current!;
      if (!this.#mayFollow(epoch)) continue;
      const best = found?.history.current;
      // Two primaries with the same epoch number fence each other, so follow neither until an operator
      // promotes one.
      if (best !== undefined && best.number === epoch.number && best.id !== epoch.id) return undefined;
      if (best === undefined || epoch.number > best.number) found = peer;
    }
    return found;
  }

  #mayFollow(epoch: EpochRef): boolean {
    return this.#book.promises.every(
      (promise) =>
        promise.kind === 'switchover' || epoch.id === promise.epoch.id || epoch.number > promise.epoch.number,
    );
  }

  async #turnTo(
    primary: PeerState,
    peers: readonly PeerState[],
    asked: ReadonlyMap<string, PeerState>,
  ): Promise<void> {
    const { isRejoinAllowed } = this.#parts.fencing;
    const { state, isDamaged, upstreamUrl, followsPrimary } = this.#facts;
    const own = this.#facts.peerState();
    const isSameEpoch = primary.history.current!.id === own.history.current?.id;
    // This node diverged within the primary's current epoch. Only a later epoch or an operator can resolve
    // that.
    if (state === 'diverged' && isSameEpoch) return;
    const forkLsn = sharedWith(own, primary);
    if (state === 'following' && this.#keepsUpstream(isSameEpoch, forkLsn >= own.end.lsn)) {
      return this.#parts.following.reconnect();
    }
    // The primary advertises this node's own URL and answered no poll, so no known URL leads to the primary.
    if (primary.url === own.url && !asked.has(primary.nodeId)) {
      if (!own.isFollowing) {
        this.#addressTrouble.note(
          `${primary.name} is the primary, and gives ${primary.url} as its address, ` +
            `which is this node's own: correct advertise there, ` +
            `or add a URL to peers here that leads to ${primary.name}`,
        );
      }
      return;
    }
    this.#addressTrouble.end();
    if (state === 'bootstrapping') {
      // The bootstrap retries by itself. Point its next attempt at the primary, unless its configured
      // upstream is ready.
      const isGivenThere = !followsPrimary && peers.some((peer) => peer.url === upstreamUrl && peer.isReady);
      if (upstreamUrl !== primary.url && !isGivenThere) await this.#parts.following.follow(primary);
      return;
    }
    if (forkLsn >= own.end.lsn) {
      if (isDamaged) return this.#replaceDamaged(primary);
      if (state === 'following' && upstreamUrl === primary.url) return this.#parts.following.reconnect();
      await this.#parts.following.follow(primary);
      return;
    }
    const beyond = own.history.epochs.filter((epoch) => (epoch.lastLsn ?? own.end.lsn) > forkLsn);
    if (isRejoinAllowed || beyond.every((epoch) => this.#isOwnTerm(own, epoch))) {
      if (state !== 'fenced') {
        this.#fence(
          'superseded',
          `${primary.name} (${primary.url}) has opened epoch ${primary.history.current!.number} after ` +
            `LSN ${forkLsn}`,
        );
      }
      const opened = primary.history.epochs.find((epoch) => epoch.firstLsn === forkLsn + 1);
      await this.#parts.replacement.setAside(forkLsn, primary.url, opened);
      return;
    }
    if (state === 'diverged') return;
    await this.#parts.fencing.diverge(
      `this node holds operations from LSN ${forkLsn + 1} through ${own.end.lsn} that ${primary.name} ` +
        `(${primary.url}) does not have, and that this node did not write as a primary: ` +
        `to set them aside and follow, run shiplog rejoin ${own.url}`,
    );
  }

  /**
   * Returns true if this node was the primary throughout the given epoch. One term can span several epochs,
   * because a primary opens a new epoch to undo a handover or to override a replica's vote.
   */
  #isOwnTerm({ history }: PeerState, { firstLsn }: Epoch): boolean {
    const { firstEpochId, lastEpochId } = this.#facts.term;
    const first = firstEpochId === null ? undefined : history.find(firstEpochId);
    const last = lastEpochId === null ? undefined : history.find(lastEpochId);
    return (
      first !== undefined && last !== undefined && firstLsn >= first.firstLsn && firstLsn <= last.firstLsn
    );
  }

  /**
   * Replaces this node's data after a checksum mismatch, but only if an operator has allowed it. This node
   * cannot know which of the two logs is damaged, and the primary would refuse another attempt to follow.
   */
  async #replaceDamaged(primary: PeerState): Promise<void> {
    if (this.#parts.fencing.isRejoinAllowed) await this.#parts.following.replaceDamaged(primary.url);
  }

  /**
   * Returns true if this replica should stay with its upstream. A brief outage is no reason to leave. A
   * replica that was configured to follow another replica also stays when the primary changes, provided that
   * the new primary has its whole log.
   */
  #keepsUpstream(isSameEpoch: boolean, isContained: boolean): boolean {
    const { isLeftBehind, followsPrimary } = this.#facts;
    if (isLeftBehind || this.#facts.upstreamSilentMs() >= LIMITS.peerSilentMs) return false;
    return isSameEpoch || (!followsPrimary && isContained);
  }

  async #releaseIfWithdrawn(asked: ReadonlyMap<string, PeerState>, before: Before): Promise<void> {
    for (const promise of this.#book.promises) {
      const target = asked.get(promise.targetNodeId);
      if (target === undefined || !before.promiseIds.includes(promise.epoch.id)) continue;
      if (
        target.promises.some(({ epoch }) => epoch.id === promise.epoch.id) ||
        !this.#isGivenUp(promise.epoch, target, asked)
      ) {
        continue;
      }
      this.#parts.logger.info('the promotion that this node was promised to was given up', {
        epoch: promise.epoch.number,
        target: promise.targetUrl,
      });
      await this.giveUp(promise);
    }
  }

  /**
   * Returns true if the target, which no longer holds its own vote for `epoch`, never opened that epoch. The
   * target's history normally proves this. If the target's disk was rolled back, every other member must also
   * report a history without the epoch.
   */
  #isGivenUp(epoch: EpochRef, target: PeerState, asked: ReadonlyMap<string, PeerState>): boolean {
    const knowsNothing = (peer: PeerState | undefined): boolean => {
      // A starting peer has not read its log yet, and the same may be true of a peer in an unknown state.
      if (peer === undefined || peer.state === 'starting' || peer.state === 'unknown') return false;
      return peer.history.find(epoch.id) === undefined;
    };
    if (!knowsNothing(target)) return false;
    const { members } = this.#parts;
    const { nodeId } = this.#facts;
    return (
      !hasForgotten(target, epoch) ||
      members.all.every((member) => member.nodeId === nodeId || knowsNothing(asked.get(member.nodeId)))
    );
  }

  /**
   * Makes this node the primary again, in a new epoch, if it ended its epoch for a switchover that the target
   * has durably withdrawn.
   */
  async #takeBackIfWithdrawn(asked: ReadonlyMap<string, PeerState>, before: Before): Promise<void> {
    const { ended } = this.#facts;
    if (ended === undefined || ended.nextEpoch.id !== before.endedId || this.#book.promise !== null) return;
    const target = asked.get(ended.targetNodeId);
    if (
      target === undefined ||
      target.promises.length > 0 ||
      !this.#isGivenUp(ended.nextEpoch, target, asked)
    ) {
      return;
    }
    // Reuse the withdrawn epoch's number, and never a higher one. A failover that ran meanwhile without this
    // node has the target's vote, and therefore a higher number. That failover must supersede this epoch.
    const { number } = ended.nextEpoch;
    this.#parts.logger.warn('the target has given up the switchover: this node takes writes again', {
      target: target.url,
      epoch: number,
    });
    await this.#parts.epochs.openEpoch(
      'switchover',
      { number, id: randomId(this.#parts.environment.random) },
      0,
    );
    void this.announce();
  }

  // ——— one change at a time ———

  get changeUnderWay(): RoleChange | undefined {
    return this.#lock.holder;
  }

  /**
   * Runs `work` under the change lock.
   * @throws ShiplogError `promotion-under-way` while another change runs.
   */
  exclusively<Value>(change: RoleChange, work: () => Promise<Value>): Promise<Value> {
    return this.#lock.run(change, work);
  }

  /** Like `exclusively`, but waits a few seconds if the search for the primary holds the lock. */
  exclusivelySoon<Value>(change: RoleChange, work: () => Promise<Value>): Promise<Value> {
    return this.#lock.runAfterSearch(change, work);
  }

  /**
   * Returns the error for a change that does not get the lock. The message names this node, because the
   * target of a promotion shows the message too.
   */
  busyWith({ activity }: RoleChange): ShiplogError {
    const { name, url } = this.#facts.peerState();
    const message = `${name} (${url}) is busy ${activity}; try again in a moment`;
    return new ShiplogError('promotion-under-way', message, { retryAfterS: 1 });
  }


  async servePeer(path: string, request: TransportRequest): Promise<TransportResponse | undefined> {
    switch (path) {
      case '/peer/state':
        return this.#serveState(await readPeerCall(request));
      case '/peer/promise':
        return this.#servePromise(await readPeerCall(request));
      case '/peer/withdraw':
        return this.#serveWithdraw(await readPeerCall(request));
      case '/peer/handover':
        return this.#serveHandover(await readPeerCall(request));
      default:
        return undefined;
    }
  }

  #serveState(content: unknown): TransportResponse {
    const peer = parsePeerState(content);
    if (peer.nodeId === this.#facts.nodeId) this.#noteOwnId(peer);
    else {
      this.#noteTold(peer);
      this.#judgeAsPrimary([peer]);
      // Only a primary's state triggers a round. If every state did, two nodes would trigger each other
      // forever.
      if (peer.state === 'primary') {
        this.#stopAsking();
        this.wake();
      }
    }
    return peerAnswer(encodePeerState(this.#facts.peerState()));
  }

  async #servePromise(content: Readonly<Record<string, unknown>>): Promise<TransportResponse> {
    const { clusterId, promise: wanted, isForced } = content;
    const promise = parsePromise(wanted);
    if (promise.targetNodeId === this.#facts.nodeId) {
      throw new ShiplogError(
        'duplicate-node',
        'this node has asked itself: the member that it looks for is somewhere else',
      );
    }
    const activity = `promising itself to ${promise.targetUrl}`;
    return this.exclusivelySoon({ kind: 'other', activity }, async () => {
      const own = this.#facts.peerState();
      if (clusterId !== own.clusterId) {
        throw new ShiplogError(
          'other-cluster',
          `this node belongs to cluster ${own.clusterId}, ` +
            `the promotion to ${isId(clusterId) ? clusterId : 'none'}`,
        );
      }
      if (!this.#book.promises.some(({ epoch }) => epoch.id === promise.epoch.id)) {
        this.#refusePromise(own, promise, isForced === true);
        // The order is essential: save the vote, stop confirming writes, and only then report the position.
        // The reported position then covers every write that this node has confirmed, even across a crash.
        await this.#book.make(promise);
      }
      await this.#parts.following.pause();
      return peerAnswer(encodePeerState(this.#facts.peerState()));
    });
  }

  #refusePromise(own: PeerState, promise: Vote, isForced: boolean): void {
    const { state } = this.#facts;
    const refuse = (why: string, code: ErrorCode = 'promotion-refused'): never => {
      throw new ShiplogError(code, `${own.name} (${own.url}) ${why}`, {
        extra: { state: encodePeerState(own) },
      });
    };
    if (state === 'primary' || state === 'handing-over') {
      refuse(`is the primary of epoch ${own.history.current?.number}`);
    }
    if (state === 'starting' || state === 'stopping' || state === 'failed') refuse(`is ${state}`);
    const highest = this.#numberMax;
    // This node already knows an epoch with that number or a higher one. The target may succeed with a new
    // number.
    if (promise.epoch.number <= highest) {
      refuse(
        `has promised itself to epoch ${highest} already, asked for ${promise.epoch.number}: try again`,
        'promotion-under-way',
      );
    }
    if (!isWithinReach(promise.epoch.number, highest)) {
      refuse(`knows of epoch ${highest}, and does not believe in an epoch ${promise.epoch.number}`);
    }
    if (this.#book.promises.length >= PROMISES_MAX) {
      refuse(`has promised itself to ${PROMISES_MAX} promotions that came to no end`);
    }
    // A live stream shows that the primary is alive. That is no obstacle if the primary itself is the target.
    const isFromPrimary = own.heard?.primaryNodeId === promise.targetNodeId;
    if (own.isFollowing && state === 'following' && !isFromPrimary && !isForced) {
      refuse(
        'still has a live stream from the primary: if that is gone, try again in a few seconds',
        'promotion-under-way',
      );
    }
  }

  async #serveWithdraw(content: Readonly<Record<string, unknown>>): Promise<TransportResponse> {
    const { epoch, nodeId } = content;
    if (!isEpochRef(epoch) || !isId(nodeId)) {
      throw new ShiplogError('bad-request', 'a withdrawal names an epoch and the target');
    }
    await this.exclusivelySoon({ kind: 'other', activity: 'ending a promise' }, async () => {
      const promise = this.#book.promises.find(
        (each) => each.epoch.id === epoch.id && each.targetNodeId === nodeId,
      );
      if (promise !== undefined) await this.giveUp(promise);
    });
    return peerAnswer({});
  }

  async #serveHandover(content: Readonly<Record<string, unknown>>): Promise<TransportResponse> {
    const { clusterId, epoch, target } = content;
    const state = parsePeerState(target);
    if (!isEpochRef(epoch)) throw new ShiplogError('bad-request', 'a handover names the next epoch');
    const nextEpoch = { number: epoch.number, id: epoch.id };
    const activity = `handing over to ${state.url}`;
    const end = await this.exclusivelySoon({ kind: 'other', activity }, async () => {
      const own = this.#facts.peerState();
      const refuse = (why: string): never => {
        throw new ShiplogError('promotion-refused', `${own.name} (${own.url}) ${why}`);
      };
      if (clusterId !== own.clusterId) {
        throw new ShiplogError('other-cluster', `this node belongs to cluster ${own.clusterId}`);
      }
      if (this.#facts.state !== 'primary') refuse(`is ${this.#facts.state}, not the primary`);
      if (!this.#parts.members.all.some((member) => member.nodeId === state.nodeId)) {
        refuse(`does not know ${state.name} as a member`);
      }
      if (epoch.number <= this.#numberMax) refuse(`is beyond epoch ${epoch.number} already`);
      if (!isWithinReach(epoch.number, this.#numberMax)) {
        refuse(
          `is in epoch ${own.history.current?.number}, and does not believe in an epoch ${epoch.number}`,
        );
      }
      const behind = own.end.lsn - (this.#facts.confirmedLsn(state.nodeId) ?? state.end.lsn);
      if (behind > SWITCHOVER_BEHIND_MAX) {
        refuse(`finds ${state.name} ${behind} operations behind: wait until it has caught up`);
      }
      return this.#parts.epochs.endEpoch(state.nodeId, nextEpoch);
    });
    this.wake();
    return peerAnswer({ end });
  }

  /**
   * Returns the highest epoch number that this node has opened, seen or voted for. The epoch named by an
   * epoch-end record counts too, because its target may have opened it.
   */
  get #numberMax(): number {
    return Math.max(
      numberMaxOf(this.#facts.peerState()),
      this.#book.numberMax,
      this.#facts.ended?.nextEpoch.number ?? 0,
    );
  }


  /**
   * Returns the number for a new epoch, which exceeds all numbers that this node knows or that peers
   * reported. Implausibly high numbers from peers are ignored.
   */
  nextNumber(toldNumbers: readonly number[]): number {
    const known = this.#numberMax;
    return 1 + Math.max(known, ...toldNumbers.filter((number) => isWithinReach(number, known)));
  }
}

/**
 * Inserts an entry as the newest, and evicts the oldest if the map is full. A peer can invent any number of
 * node ids.
 */
function setLast<Value>(map: Map<string, Value>, nodeId: string, value: Value): void {
  map.delete(nodeId);
  map.set(nodeId, value);
  if (map.size > TOLD_MAX) map.delete(map.keys().next().value!);
}

/** This node's open votes, and the epoch that its epoch-end record named, at the moment when a poll began. */
interface Before {
  readonly promiseIds: readonly string[];
  readonly endedId: string | undefined;
}

function numberMaxOf(peer: PeerState): number {
  return Math.max(peer.history.current?.number ?? 0, ...peer.promises.map(({ epoch }) => epoch.number));
}
