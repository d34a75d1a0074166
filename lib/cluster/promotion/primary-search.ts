/**
 * Acts on a poll of the peers, on a node other than the primary. As `following-plan` decides, the node
 * follows a primary, rejoins after writing a salvage file, or stops as diverged.
 *
 * This module also resolves the votes that interrupted promotions have left open.
 */
import { commandLine } from '../../env/observe/command-line.ts';
import { LogOnce } from '../../env/observe/log-once.ts';
import { randomId } from '../../env/random.ts';
import type { EpochRef } from '../../protocol/epoch-history.ts';
import { Component } from '../component.ts';
import type { FenceKind } from '../following/fencing.ts';
import {
  type FollowingPlan,
  choosePrimary,
  chooseRelay,
  planFollowing,
} from '../following/following-plan.ts';
import { judgePeer } from '../peers/judge-peer.ts';
import type { PeerQuestions } from '../peers/peer-questions.ts';
import { type PeerState, hasLostEpoch } from '../peers/peer-state.ts';
import type { Candidacy, SuccessionOutcome } from '../epochs/succession.ts';
import type { RoleChanges } from '../role-changes.ts';
import type { Vote } from '../votes/vote-book.ts';

interface PrimarySearchDependencies extends RoleChanges {
  readonly questions: Pick<PeerQuestions, 'upstreamNodeId'>;
  /** Fences this node, and polls the peers again. */
  readonly fence: (kind: FenceKind, reason: string) => void;
  readonly succeed: (candidacy: Candidacy) => Promise<SuccessionOutcome>;
}

/**
 * The epoch ids of the promotions that were pending when the poll began: those that this node had voted for
 * (`voteIds`), and that of a switchover at the end of its log (`endedId`).
 */
export interface BeforePoll {
  readonly voteIds: readonly string[];
  readonly endedId: string | undefined;
}

export class PrimarySearch extends Component<PrimarySearchDependencies> {
  readonly #addressFailure = new LogOnce(this.shared.logger, 'the primary is out of reach');
  readonly #claimFailure = new LogOnce(
    this.shared.logger,
    'this node can not open the epoch after a handover',
  );

  /** Explains why this node has no URL that leads to the primary, if that is so. */
  get failureReason(): string | undefined {
    return this.#addressFailure.reason;
  }

  /**
   * The caller holds the lock for role changes.
   * @param peers all states received since the previous poll, including those that were sent unasked.
   * @param asked only the states that answer this poll, and so are known to be fresh.
   */
  async run(
    peers: readonly PeerState[],
    asked: ReadonlyMap<string, PeerState>,
    before: BeforePoll,
  ): Promise<void> {
    await this.#settleOwnVote(peers, before);
    await this.#decide(peers, asked, before);
  }

  async #decide(
    peers: readonly PeerState[],
    asked: ReadonlyMap<string, PeerState>,
    before: BeforePoll,
  ): Promise<void> {
    const { state } = this.shared.facts;
    switch (state) {
      case 'following':
      case 'handed-over':
      case 'promised':
      case 'fenced':
      case 'diverged':
      case 'bootstrapping':
        break;
      case 'starting':
      case 'proving':
      case 'primary':
      case 'handing-over':
      case 'stopping':
      case 'failed':
        return;
    }
    if (state === 'fenced') {
      await this.shared.fencing.untilIdle();
      if (this.shared.facts.state !== 'fenced') return;
    }
    const primary = choosePrimary(this.shared.facts.peerState(), peers);
    if (primary !== undefined) return this.#approach(primary, peers, asked);
    // Release abandoned votes even while replicating, because a vote for a later epoch could keep this node
    // from following the real primary.
    await this.#releaseIfWithdrawn(asked, before);
    if (state === 'handed-over' && !this.#isOvertaken(peers)) await this.#takeBackIfWithdrawn(asked, before);
    if (state === 'following' && !this.shared.facts.peerState().isFollowing) {
      await this.#followWithoutPrimary(asked);
    }
  }

  /** A read replica may find the log at another member. Any other node keeps trying its upstream. */
  async #followWithoutPrimary(asked: ReadonlyMap<string, PeerState>): Promise<void> {
    const { facts, following, questions } = this.shared;
    const others = [...asked.values()].filter(({ nodeId }) => nodeId !== questions.upstreamNodeId);
    const mayMove = facts.replicaRole === 'read-replica' && facts.isUpstreamLost;
    const relay = mayMove ? chooseRelay(facts.peerState(), others) : undefined;
    if (relay === undefined) following.reconnect();
    else await following.follow(relay);
  }

  /**
   * Completes or cancels this node's own promotion, if an error or a crash interrupted it. Its voters wait
   * for the outcome. It cannot still be running, because the caller holds the lock for role changes.
   */
  async #settleOwnVote(peers: readonly PeerState[], before: BeforePoll): Promise<void> {
    const { own: vote } = this.shared.book;
    const { state, ended } = this.shared.facts;
    // The peers' answers may be older than a vote cast during the poll. The next search handles that vote.
    if (vote === undefined || !before.voteIds.includes(vote.epoch.id)) return;
    if (state === 'starting' || state === 'stopping' || state === 'failed') return;
    if (
      (state === 'following' || state === 'promised') &&
      ended?.nextEpoch.id === vote.epoch.id &&
      !this.#isOvertaken(peers) &&
      (await this.#openAfterHandover(vote.epoch, peers))
    ) {
      this.shared.logger.warn('finishing a promotion of this node that was interrupted', {
        epoch: vote.epoch.number,
      });
      return;
    }
    if (this.shared.facts.peerState().history.find(vote.epoch.id) === undefined) {
      this.shared.logger.warn('giving up a promotion of this node that was interrupted', {
        epoch: vote.epoch.number,
      });
    }
    await this.giveUp(vote);
  }

  /** Opens the epoch that follows a handover. Returns false if the leader record does not allow that. */
  async #openAfterHandover(epoch: EpochRef, peers: readonly PeerState[]): Promise<boolean> {
    const outcome = await this.shared.succeed({ kind: 'switchover', epoch, peers });
    if (outcome.kind === 'refused') this.#claimFailure.note(outcome.error);
    else this.#claimFailure.end();
    return outcome.kind !== 'refused';
  }

  /**
   * Returns true if a peer has a later epoch than this node. This node must then not open an epoch itself.
   */
  #isOvertaken(peers: readonly PeerState[]): boolean {
    const own = this.shared.facts.peerState();
    return peers.some((peer) => judgePeer(own, peer).kind === 'superseded');
  }

  /** Withdraws a vote durably. If no vote remains, this node resumes replication. */
  async giveUp({ epoch }: Vote): Promise<void> {
    await this.shared.book.withdraw(epoch.id);
    if (this.shared.facts.state === 'promised' && this.shared.book.latest === null) {
      this.shared.following.resume();
    }
  }

  async #approach(
    primary: PeerState,
    peers: readonly PeerState[],
    asked: ReadonlyMap<string, PeerState>,
  ): Promise<void> {
    const { facts, fencing, following, questions } = this.shared;
    const own = facts.peerState();
    const plan = planFollowing({
      own,
      primary,
      peers,
      hasPrimaryAnswered: asked.has(primary.nodeId),
      term: facts.term,
      upstreamUrl: facts.upstreamUrl,
      upstreamNodeId: questions.upstreamNodeId,
      replicaRole: facts.replicaRole,
      isUpstreamLost: facts.isUpstreamLost,
      isDamaged: facts.isDamaged,
      isRejoinAllowed: fencing.isRejoinAllowed,
    });
    if (plan.kind !== 'no-address') this.#addressFailure.end();
    switch (plan.kind) {
      case 'stay':
        return;
      case 'no-address':
        return this.#addressFailure.note(plan.reason);
      case 'reconnect':
        return following.reconnect();
      case 'follow':
        return following.follow(primary);
      case 'replace-damaged':
        return following.replaceDamaged(primary.url);
      case 'leave-tail':
        return this.#leaveTail(own, primary, plan);
    }
  }

  /** Sets aside the operations that the primary lacks, or stops as diverged if that needs an operator. */
  async #leaveTail(
    { state, end, url }: PeerState,
    primary: PeerState,
    { forkLsn, isAllowed }: FollowingPlan & { kind: 'leave-tail' },
  ): Promise<void> {
    const needsNoOperator = isAllowed || (await this.shared.replacement.maySetAside(forkLsn, primary));
    // The state may have changed while the primary was asked. The next poll decides anew.
    if (this.shared.facts.state !== state) return;
    if (needsNoOperator) {
      if (state !== 'fenced') {
        this.shared.fence(
          'superseded',
          `${primary.name} (${primary.url}) has opened epoch ${primary.history.current!.number} after ` +
            `LSN ${forkLsn}`,
        );
      }
      await this.shared.replacement.setAside(forkLsn, primary);
      return;
    }
    if (state === 'diverged') return;
    await this.shared.fencing.diverge(
      `this node holds operations from LSN ${forkLsn + 1} through ${end.lsn} that ${primary.name} ` +
        `(${primary.url}) does not have, and that this node did not write as a primary: ` +
        `to set them aside and follow, run ${commandLine(['shiplog', 'rejoin', url], {})}`,
    );
  }

  async #releaseIfWithdrawn(asked: ReadonlyMap<string, PeerState>, before: BeforePoll): Promise<void> {
    for (const vote of this.shared.book.votes) {
      const target = asked.get(vote.targetNodeId);
      if (target === undefined || !before.voteIds.includes(vote.epoch.id)) continue;
      if (
        target.promises.some(({ epoch }) => epoch.id === vote.epoch.id) ||
        !this.#isGivenUp(vote.epoch, target, asked)
      ) {
        continue;
      }
      this.shared.logger.info('the promotion that this node had voted for was given up', {
        epoch: vote.epoch.number,
        target: vote.targetUrl,
      });
      await this.giveUp(vote);
    }
  }

  /**
   * Returns true if `target` certainly never opened `epoch`. The caller must first check that it has stopped
   * trying.
   *
   * Normally it is enough that the target's log lacks the epoch. If its disk was rolled back, every member's
   * log must lack it.
   */
  #isGivenUp(epoch: EpochRef, target: PeerState, asked: ReadonlyMap<string, PeerState>): boolean {
    const knowsNothing = (peer: PeerState | undefined): boolean => {
      // A peer that is starting, or in an unknown state, may not have read its log yet.
      if (peer === undefined || peer.state === 'starting' || peer.state === 'unknown') return false;
      return peer.history.find(epoch.id) === undefined;
    };
    if (!knowsNothing(target)) return false;
    const { members } = this.shared;
    const { nodeId } = this.shared.facts;
    return (
      !hasLostEpoch(target, epoch) ||
      members.all.every((member) => member.nodeId === nodeId || knowsNothing(asked.get(member.nodeId)))
    );
  }

  /**
   * Makes this node the primary again once the target of its handover has provably given up. This node has
   * ended its epoch, so it opens a new one.
   */
  async #takeBackIfWithdrawn(asked: ReadonlyMap<string, PeerState>, before: BeforePoll): Promise<void> {
    const { ended } = this.shared.facts;
    if (ended === undefined || ended.nextEpoch.id !== before.endedId || this.shared.book.latest !== null) {
      return;
    }
    const target = asked.get(ended.targetNodeId);
    if (
      target === undefined ||
      target.promises.length > 0 ||
      !this.#isGivenUp(ended.nextEpoch, target, asked)
    ) {
      return;
    }
    // Reuse the epoch number of the handover, and never take a higher one. A failover may have happened
    // without this node's knowledge, and its epoch must win. It does, because it needed the target's vote,
    // and the target votes only for numbers above that of the handover.
    //
    // With an arbiter, the leader record decides between epochs instead, and the number must be higher than
    // its own.
    const claims = this.shared.getPolicy().claims;
    const number = Math.max(ended.nextEpoch.number, (claims?.recordedEpochNumber ?? 0) + 1);
    const epoch = { number, id: randomId(this.shared.environment.random) };
    if (!(await this.#openAfterHandover(epoch, [...asked.values()]))) return;
    this.shared.logger.warn('the target has given up the switchover: this node takes writes again', {
      target: target.url,
      epoch: number,
    });
  }
}
