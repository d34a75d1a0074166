/**
 * Decides what a node other than the primary does next, given its peers' states. The node can:
 *
 * - follow a primary
 * - rejoin the cluster, after saving to a file any operations that the primary lacks
 * - stop as diverged, and wait for an operator
 *
 * This module also resolves the votes that interrupted promotions have left open.
 */
import { isShiplogError } from '../../base/errors.ts';
import { LIMITS } from '../../base/limits.ts';
import type { Environment } from '../../env/environment.ts';
import { LogOnce } from '../../env/observe/log-once.ts';
import type { Logger } from '../../env/observe/logger.ts';
import { randomId } from '../../env/random.ts';
import type { Epoch, EpochRef } from '../../protocol/epoch-history.ts';
import type { EpochClaims } from '../arbitration/epoch-claims.ts';
import type { DataReplacement } from '../bootstrap/data-replacement.ts';
import type { MemberList } from '../membership/member-list.ts';
import type { EpochChanges } from './epoch-changes.ts';
import type { FenceKind, Fencing } from './fencing.ts';
import type { Following } from './following.ts';
import { judgePeer, sharedWith } from './judge-peer.ts';
import type { NodeFacts } from './node-facts.ts';
import { type PeerState, hasLostEpoch } from './peer-state.ts';
import type { Vote, VoteBook } from './vote-book.ts';

export interface PrimarySearchParts {
  readonly environment: Environment;
  readonly logger: Logger;
  readonly facts: NodeFacts;
  readonly members: MemberList;
  readonly book: VoteBook;
  readonly fencing: Pick<Fencing, 'untilIdle' | 'diverge' | 'isRejoinAllowed'>;
  readonly following: Following;
  readonly epochs: Pick<EpochChanges, 'openEpoch'>;
  readonly replacement: Pick<DataReplacement, 'maySetAside' | 'setAside'>;
  /** Returns the part that puts a new epoch into the arbiter's record, or undefined without an arbiter. */
  readonly claims: () => EpochClaims | undefined;
  /** Fences this node, so that it acknowledges no more writes, and polls the peers again. */
  readonly fence: (kind: FenceKind, reason: string) => void;
  /** Sends this node's state to all members. */
  readonly announce: () => Promise<void>;
}

/**
 * The promotions that were pending when this node began to ask its peers for their states. Each promotion is
 * identified by the id of the epoch that it would open.
 *
 * - `voteIds`: the promotions that this node had voted for.
 * - `endedId`: set if the last record in this node's log was a planned handover. It identifies the promotion
 *   of the node that was to take over.
 */
export interface BeforePoll {
  readonly voteIds: readonly string[];
  readonly endedId: string | undefined;
}

export class PrimarySearch {
  readonly #parts: PrimarySearchParts;
  readonly #facts: NodeFacts;
  readonly #book: VoteBook;
  readonly #addressFailure: LogOnce;
  readonly #claimFailure: LogOnce;

  constructor(parts: PrimarySearchParts) {
    this.#parts = parts;
    this.#facts = parts.facts;
    this.#book = parts.book;
    this.#addressFailure = new LogOnce(parts.logger, 'the primary is out of reach');
    this.#claimFailure = new LogOnce(parts.logger, 'this node can not open the epoch after a handover');
  }

  /**
   * Explains why this node has no URL that leads to the primary. It is undefined if there is no such problem.
   */
  get failureReason(): string | undefined {
    return this.#addressFailure.reason;
  }

  /**
   * Decides what this node does after polling its peers. The caller holds the lock for role changes.
   * @param peers all peer states received since the previous poll, including those that were sent unasked.
   * @param asked only the states that answer this poll, and so are known to be fresh.
   * @param before the promotions that were pending when the poll began.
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
    // No primary was found, so withdraw this node's votes for abandoned promotions. Do this even if
    // replication is running, because a leftover vote could keep this node from following the real primary.
    // After voting for a failover to epoch N, a node may not follow a primary of an earlier epoch.
    await this.#releaseIfWithdrawn(asked, before);
    if (state === 'handed-over' && !this.#isOvertaken(peers)) await this.#takeBackIfWithdrawn(asked, before);
    if (state === 'following' && !this.#facts.peerState().isFollowing) this.#parts.following.reconnect();
  }

  /**
   * Completes or cancels this node's own promotion, if an error or a crash interrupted it. The nodes that
   * voted for the promotion wait until it has an outcome.
   *
   * The promotion is completed if the old primary has already handed over to this node, and no peer has
   * opened a later epoch. Otherwise it is cancelled.
   *
   * The promotion cannot still be running, because the caller holds the lock for role changes.
   */
  async #settleOwnVote(peers: readonly PeerState[], before: BeforePoll): Promise<void> {
    const { own: vote } = this.#book;
    const { state, ended } = this.#facts;
    // Skip a vote that this node cast after it began to ask its peers. Their answers may be older than the
    // vote, so they can't show how the promotion went. The next search handles that vote.
    if (vote === undefined || !before.voteIds.includes(vote.epoch.id)) return;
    if (state === 'starting' || state === 'stopping' || state === 'failed') return;
    if (
      (state === 'following' || state === 'promised') &&
      ended?.nextEpoch.id === vote.epoch.id &&
      !this.#isOvertaken(peers) &&
      (this.#parts.claims() === undefined || (await this.#isClaimed(vote.epoch, peers)))
    ) {
      this.#parts.logger.warn('finishing a promotion of this node that was interrupted', {
        epoch: vote.epoch.number,
      });
      await this.#parts.epochs.openEpoch('switchover', vote.epoch, 0);
      void this.#parts.announce();
      return;
    }
    if (this.#facts.peerState().history.find(vote.epoch.id) === undefined) {
      this.#parts.logger.warn('giving up a promotion of this node that was interrupted', {
        epoch: vote.epoch.number,
      });
    }
    await this.giveUp(vote);
  }

  /** Puts the epoch that follows a handover into the arbiter's record. Returns false if that is refused. */
  async #isClaimed(epoch: EpochRef, peers: readonly PeerState[]): Promise<boolean> {
    try {
      await this.#parts.claims()!.claim({ epoch, peers, isSwitchover: true, isForced: false });
      this.#claimFailure.end();
      return true;
    } catch (error) {
      if (!isShiplogError(error, 'promotion-refused')) throw error;
      this.#claimFailure.note(error);
      return false;
    }
  }

  /**
   * Returns true if a peer has a later epoch than this node. This node must then not open an epoch itself.
   */
  #isOvertaken(peers: readonly PeerState[]): boolean {
    const own = this.#facts.peerState();
    return peers.some((peer) => judgePeer(own, peer).kind === 'superseded');
  }

  /** Withdraws a vote durably. If no vote remains, this node resumes replication. */
  async giveUp({ epoch }: Vote): Promise<void> {
    await this.#book.withdraw(epoch.id);
    if (this.#facts.state === 'promised' && this.#book.latest === null) this.#parts.following.resume();
  }

  /**
   * Chooses the primary to follow: the one with the latest epoch. If this node has voted for a failover, the
   * primary must be in that failover's epoch, or in an epoch with a higher number.
   */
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
      // Follow nobody if two primaries have different epochs with the same number. Both stop taking writes
      // when they learn of each other, and an operator has to promote one of them.
      if (best !== undefined && best.number === epoch.number && best.id !== epoch.id) return undefined;
      if (best === undefined || epoch.number > best.number) found = peer;
    }
    return found;
  }

  #mayFollow(epoch: EpochRef): boolean {
    return this.#book.votes.every(
      (vote) => vote.kind === 'switchover' || epoch.id === vote.epoch.id || epoch.number > vote.epoch.number,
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
    // Do nothing if this node's log conflicts with the primary's and both are in the same epoch. The epoch
    // cannot decide which log wins, so the conflict lasts until an operator steps in or a later epoch begins.
    if (state === 'diverged' && isSameEpoch) return;
    const forkLsn = sharedWith(own, primary);
    if (state === 'following' && this.#keepsUpstream(isSameEpoch, forkLsn >= own.end.lsn)) {
      return this.#parts.following.reconnect();
    }
    // Give up if the primary advertises the same URL as this node, and did not answer at any other URL.
    // Following that URL would connect this node to itself.
    if (primary.url === own.url && !asked.has(primary.nodeId)) {
      if (!own.isFollowing) {
        this.#addressFailure.note(
          `${primary.name} is the primary, and gives ${primary.url} as its address, ` +
            `which is this node's own: correct advertise there, ` +
            `or add a URL to peers here that leads to ${primary.name}`,
        );
      }
      return;
    }
    this.#addressFailure.end();
    if (state === 'bootstrapping') {
      // This node is downloading a snapshot, and the download has its own retries. Make the primary the
      // source for the next attempt, unless the operator chose another source that is ready to serve.
      const hasReadyUpstream =
        !followsPrimary && peers.some((peer) => peer.url === upstreamUrl && peer.isReady);
      if (upstreamUrl !== primary.url && !hasReadyUpstream) await this.#parts.following.follow(primary);
      return;
    }
    if (forkLsn >= own.end.lsn) {
      if (isDamaged) return this.#replaceDamaged(primary);
      if (state === 'following' && upstreamUrl === primary.url) return this.#parts.following.reconnect();
      await this.#parts.following.follow(primary);
      return;
    }
    const beyond = own.history.epochs.filter((epoch) => (epoch.lastLsn ?? own.end.lsn) > forkLsn);
    const needsNoOperator =
      isRejoinAllowed ||
      beyond.every((epoch) => this.#isOwnTerm(own, epoch)) ||
      (await this.#parts.replacement.maySetAside(forkLsn, primary));
    // The state may have changed while the primary was asked. The next poll decides anew.
    if (this.#facts.state !== state) return;
    if (needsNoOperator) {
      if (state !== 'fenced') {
        this.#parts.fence(
          'superseded',
          `${primary.name} (${primary.url}) has opened epoch ${primary.history.current!.number} after ` +
            `LSN ${forkLsn}`,
        );
      }
      await this.#parts.replacement.setAside(forkLsn, primary);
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
   * Returns true if the epoch belongs to this node's latest unbroken period as the primary (its "term").
   *
   * A term can span several epochs. For example, a primary opens a new epoch to undo a handover, or to
   * override a replica's vote.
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
   * Handles the case that this node's log and the primary's log have different checksums. One of the two logs
   * is damaged, and this node cannot tell which.
   *
   * This node therefore replaces its own data only if an operator has allowed that. Without permission, it
   * does not even reconnect, because the primary would refuse the connection.
   */
  async #replaceDamaged(primary: PeerState): Promise<void> {
    if (this.#parts.fencing.isRejoinAllowed) await this.#parts.following.replaceDamaged(primary.url);
  }

  /**
   * Returns true if this replica should keep its upstream, the node that it replicates from. The replica
   * switches if the upstream has been silent for too long. It also switches if it is meant to follow the
   * primary, and the upstream has lost that role.
   *
   * After a change of primary, the replica keeps its upstream only if both of these hold:
   *
   * - The operator told it to follow another replica.
   * - The new primary has every operation in this replica's log (`isContained`).
   */
  #keepsUpstream(isSameEpoch: boolean, isContained: boolean): boolean {
    const { isLeftBehind, followsPrimary } = this.#facts;
    if (isLeftBehind || this.#facts.upstreamSilentMs() >= LIMITS.peerSilentMs) return false;
    return isSameEpoch || (!followsPrimary && isContained);
  }

  async #releaseIfWithdrawn(asked: ReadonlyMap<string, PeerState>, before: BeforePoll): Promise<void> {
    for (const vote of this.#book.votes) {
      const target = asked.get(vote.targetNodeId);
      if (target === undefined || !before.voteIds.includes(vote.epoch.id)) continue;
      if (
        target.promises.some(({ epoch }) => epoch.id === vote.epoch.id) ||
        !this.#isGivenUp(vote.epoch, target, asked)
      ) {
        continue;
      }
      this.#parts.logger.info('the promotion that this node was promised to was given up', {
        epoch: vote.epoch.number,
        target: vote.targetUrl,
      });
      await this.giveUp(vote);
    }
  }

  /**
   * Returns true if it is certain that the node `target` never became the primary of `epoch`. The caller must
   * first check that `target` has stopped trying to become the primary.
   *
   * Normally it is enough that the log of `target` lacks the epoch. But `target` may have forgotten the epoch
   * if its disk was reset to an older state. In that case, every member's log must lack the epoch.
   */
  #isGivenUp(epoch: EpochRef, target: PeerState, asked: ReadonlyMap<string, PeerState>): boolean {
    const knowsNothing = (peer: PeerState | undefined): boolean => {
      // A peer that is still starting may not have read its log yet, so its list of epochs proves nothing.
      // The same caution applies to a peer whose state this release does not recognize.
      if (peer === undefined || peer.state === 'starting' || peer.state === 'unknown') return false;
      return peer.history.find(epoch.id) === undefined;
    };
    if (!knowsNothing(target)) return false;
    const { members } = this.#parts;
    const { nodeId } = this.#facts;
    return (
      !hasLostEpoch(target, epoch) ||
      members.all.every((member) => member.nodeId === nodeId || knowsNothing(asked.get(member.nodeId)))
    );
  }

  /**
   * Makes this node the primary again if its planned handover to another node has failed. This requires
   * proof that the other node has given up. This node has already ended its epoch, so it opens a new epoch.
   */
  async #takeBackIfWithdrawn(asked: ReadonlyMap<string, PeerState>, before: BeforePoll): Promise<void> {
    const { ended } = this.#facts;
    if (ended === undefined || ended.nextEpoch.id !== before.endedId || this.#book.latest !== null) return;
    const target = asked.get(ended.targetNodeId);
    if (
      target === undefined ||
      target.promises.length > 0 ||
      !this.#isGivenUp(ended.nextEpoch, target, asked)
    ) {
      return;
    }
    // Reuse the epoch number that this node assigned to the handover's target. Never take a higher number.
    //
    // A failover may have happened meanwhile without this node's knowledge. The failover's epoch must win
    // over the epoch opened here, so it must have the higher number. That is guaranteed: the failover needed
    // the target's vote, and the target votes only for numbers above its assigned number.
    //
    // With an arbiter, the record decides between epochs instead, and the number must be higher than its own.
    const claims = this.#parts.claims();
    const number = Math.max(ended.nextEpoch.number, (claims?.recordedEpochNumber ?? 0) + 1);
    const epoch = { number, id: randomId(this.#parts.environment.random) };
    if (claims !== undefined && !(await this.#isClaimed(epoch, [...asked.values()]))) return;
    this.#parts.logger.warn('the target has given up the switchover: this node takes writes again', {
      target: target.url,
      epoch: number,
    });
    await this.#parts.epochs.openEpoch('switchover', epoch, 0);
    void this.#parts.announce();
  }
}
