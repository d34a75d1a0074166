/**
 * Monitors the other nodes, and coordinates this node's part in a change of primary.
 *
 * About once a second, the control loop has this node poll members for their states.
 *
 * - A primary polls the members that do not stream from it. It is fenced as soon as a peer's epoch history
 *   shows that it must not be the primary. See `judgePeer`.
 * - Any other node polls all members if it has no live replication stream. `PrimarySearch` acts on the
 *   answers.
 *
 * `PromotionRequests` answers the peers' requests. `ChangeLock` lets only one change of role run at a time.
 */
import { Broadcast } from '../../base/async/broadcast.ts';
import { ShiplogError, isDiskFull, isFailedAssertion } from '../../base/errors.ts';
import { LIMITS } from '../../base/limits.ts';
import type { TransportRequest, TransportResponse } from '../../env/network/transport.ts';
import { LogOnce } from '../../env/observe/log-once.ts';
import { sleep } from '../../env/time/clock.ts';
import { Component } from '../component.ts';
import type { RoleChanges } from '../role-changes.ts';
import { commitsWrites, isEnding, isResuming } from '../role-machine.ts';
import { ChangeLock, type RoleChange } from '../epochs/change-lock.ts';
import { mayHoldEarlyGroup } from '../peers/early-group-holder.ts';
import { PromotionRequests } from './promotion-requests.ts';
import type { FenceKind } from '../following/fencing.ts';
import { isPrimary, isClone, mayGiveWay } from '../peers/find-clone.ts';
import { mayFollow } from '../following/following-plan.ts';
import { judgePeer } from '../peers/judge-peer.ts';
import { mistakenFounding } from '../peers/mistaken-founding.ts';
import { PeerQuestions } from '../peers/peer-questions.ts';
import { type PeerState, knowsOlderPosition } from '../peers/peer-state.ts';
import { type BeforePoll, PrimarySearch } from './primary-search.ts';
import { ReplacedMembers } from '../peers/replaced-members.ts';
import { type Candidacy, type SuccessionOutcome, succeed } from '../epochs/succession.ts';
import type { Vote } from '../votes/vote-book.ts';

/** A primary that has handed over polls often, because clients' writes wait until it knows its successor. */
const HANDED_OVER_INTERVAL_MS = 200;
/** Clients' writes wait for `askBriefly`, so keep this short. */
const BRIEFLY_MS = 300;
/**
 * The most states that this node remembers between two polls. A peer can invent any number of node ids.
 * Evicting a member's state does no harm, because this node still polls that member.
 */
const REPORTED_MAX = 32;

export class PromotionCoordinator extends Component<RoleChanges> {
  readonly peers = new PeerQuestions(this.shared);
  /** Fires when the cluster may have changed, so that a poll is due at once. */
  readonly news = new Broadcast();
  /** The states that peers have reported since this node's last poll, by node id. */
  readonly #reported = new Map<string, PeerState>();
  /** The nodes that have reported a state but are not in this node's member list. */
  readonly #strangers = new Map<string, { readonly state: PeerState; readonly reportedMs: number }>();
  readonly #lock = new ChangeLock(this.shared.clock, (holder) => this.busyWith(holder));
  readonly #search = new PrimarySearch({
    ...this.shared,
    questions: this.peers,
    fence: (kind, reason) => this.#fence(kind, reason),
    succeed: (candidacy) => this.succeed(candidacy),
  });
  readonly #service = new PromotionRequests({
    ...this.shared,
    lock: this.#lock,
    giveUp: (vote) => this.giveUp(vote),
    onState: (peer) => this.receiveState(peer),
    onHandedOver: () => this.wake(),
  });
  readonly #replaced = new ReplacedMembers({ ...this.shared, peers: this.peers });
  /** Makes the current poll continue with the answers that it has. */
  #stopAsking = (): void => {};
  readonly #roundFailure = new LogOnce(
    this.shared.logger,
    'the change of role did not succeed; trying again',
  );
  /** Another primary with this node's id. This node may have to step down. */
  #clone: PeerState | undefined;

  constructor(shared: RoleChanges) {
    super(shared);
    this.peers.onOwnId = (answer) => this.#noteOwnId(answer);
  }

  /** Why the last attempt to change role or to reach the primary failed, if it did. */
  get failureReason(): string | undefined {
    return this.#roundFailure.reason ?? this.#search.failureReason;
  }

  /** Answers a peer's request about a change of primary. Resolves with undefined for any other path. */
  servePeer(path: string, request: TransportRequest): Promise<TransportResponse | undefined> {
    return this.#service.serve(path, request);
  }

  /** Withdraws a vote durably. If no vote remains, this node resumes replication. */
  giveUp(vote: Vote): Promise<void> {
    return this.#search.giveUp(vote);
  }

  /** Makes this node the primary. The caller holds the lock for role changes. */
  succeed(candidacy: Candidacy): Promise<SuccessionOutcome> {
    return succeed(this.shared, candidacy, () => this.announce());
  }

  // ——— polling the members ———

  /** Asks for a poll now, or right after the running one. */
  wake(): void {
    this.news.fire();
  }

  /** Polls the peers and acts on their answers. Returns the time until the next poll is due. */
  async poll(): Promise<number> {
    const { clock, random } = this.shared.environment;
    const startMs = clock.monotonicMs();
    try {
      await this.#runRound();
      this.#roundFailure.end();
    } catch (error) {
      if (isFailedAssertion(error)) throw error;
      // The node's status shows the error, and the next poll tries again.
      this.#roundFailure.note(error);
    }
    const intervalMs =
      this.shared.facts.state === 'handed-over' ? HANDED_OVER_INTERVAL_MS : LIMITS.heartbeatIntervalMs;
    if (this.peers.hasNobodyToAsk) return intervalMs;
    // The interval has jitter, so that nodes that lost the same primary do not poll in lockstep.
    return startMs + intervalMs * (0.75 + random.uniform() / 2) - clock.monotonicMs();
  }

  async #runRound(): Promise<void> {
    // Only votes from before the poll may be released as abandoned. For a newer vote, the target's answer may
    // predate its promotion.
    const before: BeforePoll = {
      voteIds: this.shared.book.votes.map(({ epoch }) => epoch.id),
      endedId: this.shared.facts.ended?.nextEpoch.id,
    };
    const { promise: enough, resolve } = Promise.withResolvers<void>();
    this.#stopAsking = resolve;
    if (this.#hasNewPrimaryReported()) resolve();
    const asked = await this.peers.askAround(this.#reported, enough);
    const states = new Map([...this.#reported, ...asked]);
    this.#reported.clear();
    if (isEnding(this.shared.facts.state)) return;
    if (this.#clone !== undefined && this.changeUnderWay === undefined) {
      return this.#settleWithClone(this.#clone);
    }
    if (states.size === 0 && this.shared.book.own === undefined) return;
    const peers = [...states.values()];
    this.#judgeAsPrimary(peers);
    await this.#noteMoved(peers);
    if (this.changeUnderWay !== undefined) return;
    await this.#replaced.remove(peers);
    await this.exclusively({ kind: 'search', activity: 'looking for the primary' }, () =>
      this.#search.run(peers, asked, before),
    );
  }

  /**
   * Returns true if the primary of a later epoch has reported to this node, and this node has an arbiter. The
   * new primary's writes then wait for this node, so its poll must not wait for the dead primary.
   */
  #hasNewPrimaryReported(): boolean {
    if (this.shared.getPolicy().claims === undefined) return false;
    const own = this.shared.facts.peerState();
    return [...this.#reported.values()].some(
      (peer) => this.#endsPoll(peer) && judgePeer(own, peer).kind === 'superseded',
    );
  }

  /** A primary's report ends a poll, unless a vote bars this node from following it. Only an answer can release that vote. */
  #endsPoll({ state, history }: PeerState): boolean {
    const epoch = history.current;
    return state === 'primary' && epoch !== undefined && mayFollow(this.shared.facts.peerState(), epoch);
  }

  /**
   * Without a primary to keep the member list current, this node adopts the URLs that members report.
   * Otherwise a promotion could miss one that has moved.
   */
  async #noteMoved(peers: readonly PeerState[]): Promise<void> {
    const { members } = this.shared;
    const { state } = this.shared.facts;
    if (commitsWrites(state) || this.shared.facts.peerState().isFollowing) return;
    for (const peer of peers) {
      const known = members.all.find(({ nodeId }) => nodeId === peer.nodeId);
      if (known === undefined || known.url === peer.url) continue;
      // A member that still streams from this node has not moved. The other URL belongs to a clone.
      if (this.shared.facts.isStreamingTo(peer.nodeId)) continue;
      await members.add(peer).catch((error: unknown) => {
        // On a full disk, the new URL stays in memory, and is saved once there is space.
        if (!isDiskFull(error)) throw error;
      });
    }
  }

  /**
   * Checks quickly whether another primary has replaced this one, and if so fences this node. The primary
   * calls this before it acknowledges writes that have not reached any replica.
   */
  async askBriefly(): Promise<void> {
    await this.announce(sleep(this.shared.clock, BRIEFLY_MS)).catch((error: unknown) =>
      this.#roundFailure.note(error),
    );
  }

  /**
   * Sends this node's state to all members and configured peers. Their answers may fence a primary.
   * @param enough ends the wait for further answers when it resolves.
   */
  async announce(enough?: Promise<void>): Promise<void> {
    const { members } = this.shared;
    const { nodeId, peerUrls } = this.shared.facts;
    const memberUrls = members.all.filter((member) => member.nodeId !== nodeId).map((member) => member.url);
    const answers = await this.peers.askStates([...memberUrls, ...peerUrls], enough);
    for (const state of answers.values()) this.#recordState(state);
    this.#judgeAsPrimary([...answers.values()]);
  }

  #recordState(state: PeerState): void {
    setLast(this.#reported, state.nodeId, state);
    const isKnown = this.shared.members.all.some(({ nodeId }) => nodeId === state.nodeId);
    if (!isKnown) {
      setLast(this.#strangers, state.nodeId, {
        state,
        reportedMs: this.shared.clock.monotonicMs(),
      });
    }
  }

  /**
   * The nodes that have recently contacted this node, but are not in its member list. They may have joined
   * while this node was down or cut off, so a promotion must ask them too.
   *
   * A peer that knows only an older position than this node is left out. It may have been removed from the
   * cluster without knowing it.
   */
  get strangers(): readonly PeerState[] {
    const sinceMs = this.shared.clock.monotonicMs() - LIMITS.peerSilentMs;
    const own = this.shared.facts.peerState();
    return [...this.#strangers.values()].flatMap(({ state, reportedMs }) =>
      reportedMs >= sinceMs && state.clusterId === own.clusterId && !knowsOlderPosition(state, own)
        ? [state]
        : [],
    );
  }

  // ——— acting on the peers' states ———

  /** Acts on a state that has arrived outside a poll. */
  receiveState(peer: PeerState): void {
    if (peer.nodeId === this.shared.facts.nodeId) this.#noteOwnId(peer);
    else {
      this.shared.getPolicy().notePeer(peer);
      this.#recordState(peer);
      this.#judgeAsPrimary([peer]);
      // Only a primary's state triggers a poll. A poll sends this node's state, so two nodes would otherwise
      // poll each other without end.
      if (this.#endsPoll(peer)) this.#stopAsking();
      if (peer.state === 'primary') this.wake();
    }
  }

  /**
   * Does not wait for a running role change. From the moment that a rival's state arrives, this node must not
   * acknowledge another write.
   */
  #judgeAsPrimary(peers: readonly PeerState[]): void {
    for (const peer of peers) {
      const { state } = this.shared.facts;
      if (!commitsWrites(state) && !isResuming(state)) return;
      this.judgeRival(peer);
    }
  }

  /**
   * If this node and its clone are both primaries, schedules a check of which must step down. That happens if
   * they could not reach each other at start-up.
   */
  #noteOwnId(answer: PeerState): void {
    const { state } = this.shared.facts;
    const own = this.shared.facts.peerState();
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
      this.shared.following.yieldToClone(clone, false),
    );
  }

  /**
   * Fences this node if the peer shows that it was replaced, has a conflicting epoch, or has lost data. Call
   * this on the primary, or on a node that is about to become the primary.
   * @returns true if this node was fenced.
   */
  judgeRival(peer: PeerState): boolean {
    const own = this.shared.facts.peerState();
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
        if (peer.end.lsn <= this.shared.facts.streamedLsn) return false;
        // `EarlyGroupRecovery` fetches such a group, or else fences this node.
        if (this.shared.earlyMark.isInherited && mayHoldEarlyGroup(own, peer)) return false;
        this.fenceBehind(peer);
        return true;
      case 'foreign': {
        const reason = mistakenFounding(own, peer, this.shared.facts.founding);
        if (reason !== undefined) this.#fence('lost-data', reason);
        return reason !== undefined;
      }
      case 'same-epoch':
      case 'behind':
        return false;
    }
  }

  /** Fences this primary because the peer has more of its epoch. */
  fenceBehind(peer: PeerState): void {
    const own = this.shared.facts.peerState();
    const condition = own.failover === undefined ? '' : 'if no node takes over, ';
    this.#fence(
      'lost-data',
      `${peer.name} (${peer.url}) holds epoch ${own.history.current!.number} up to LSN ${peer.end.lsn}, this node, ` +
        `its primary, only up to ${own.end.lsn}: this node has lost durable data; ${condition}promote ${peer.url}`,
    );
  }

  #fence(kind: FenceKind, reason: string): void {
    this.shared.fencing.fence(kind, reason);
    this.wake();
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

  /** Like `exclusively`, but first waits a few seconds for a search for the primary to end. */
  exclusivelySoon<Value>(change: RoleChange, work: () => Promise<Value>): Promise<Value> {
    return this.#lock.runAfterSearch(change, work);
  }

  /** The error gives this node's name and URL, because another node may relay it to the operator. */
  busyWith({ activity }: RoleChange): ShiplogError {
    const { name, url } = this.shared.facts.peerState();
    const message = `${name} (${url}) is busy ${activity}; try again in a moment`;
    return new ShiplogError('promotion-under-way', message, { retryAfterS: 1 });
  }
}

/** Inserts an entry as the newest, and evicts the oldest if the map is full. */
function setLast<Value>(map: Map<string, Value>, nodeId: string, value: Value): void {
  map.delete(nodeId);
  map.set(nodeId, value);
  if (map.size > REPORTED_MAX) map.delete(map.keys().next().value!);
}
