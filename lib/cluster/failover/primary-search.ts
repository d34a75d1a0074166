/**
 * Decides what a node other than the primary does next, given its peers' states. The node can:
 *
 * - follow a primary
 * - save the operations that the primary lacks to a file, and then rejoin
 * - stop as diverged, and wait for an operator
 *
 * This module also resolves the votes that interrupted promotions have left open.
 */
import { LIMITS } from '../../base/limits.ts';
import type { Environment } from '../../env/environment.ts';
import { LogOnce } from '../../env/observe/log-once.ts';
import type { Logger } from '../../env/observe/logger.ts';
import { randomId } from '../../env/random.ts';
import type { Epoch, EpochRef } from '../../protocol/epoch-history.ts';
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
  readonly replacement: Pick<DataReplacement, 'setAside'>;
  /** Fences this node, so that it acknowledges no more writes, and polls the peers again. */
  readonly fence: (kind: FenceKind, reason: string) => void;
  /** Sends this node's state to all members. */
  readonly announce: () => Promise<void>;
}

/**
 * The promotions that were pending when a poll began. Each is identified by the id of the epoch it is to
 * open.
 *
 * - `voteIds`: the promotions that this node had voted for.
 * - `endedId`: the switchover named by the last record of this node's log, if that is an epoch-end record.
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

  constructor(parts: PrimarySearchParts) {
    this.#parts = parts;
    this.#facts = parts.facts;
    this.#book = parts.book;
    this.#addressFailure = new LogOnce(parts.logger, 'the primary is out of reach');
  }

  /**
   * Explains why this node has no URL that leads to the primary. It is undefined if there is no such problem.
   */
  get failureReason(): string | undefined {
    return this.#addressFailure.reason;
  }

  /**
   * Acts on the results of one poll. The caller holds the change lock.
   * @param peers all states received since the previous poll, including those that peers sent on their own.
   * @param asked the answers to this poll. Unlike the other states, these cannot be older than the poll.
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
    // Release the votes for abandoned promotions, even if replication is not paused for a vote right now. A
    // failover vote forbids this node to follow a primary whose epoch number is lower than the one voted for.
    // So a leftover vote could keep it from following the real primary.
    await this.#releaseIfWithdrawn(asked, before);
    if (state === 'handed-over' && !this.#isOvertaken(peers)) await this.#takeBackIfWithdrawn(asked, before);
    if (state === 'following' && !this.#facts.peerState().isFollowing) this.#parts.following.reconnect();
  }

  /**
   * Resolves a promotion of this node that an error or a crash interrupted. Otherwise the nodes that voted
   * for the promotion would wait forever.
   *
   * - If the old primary has already handed over and no peer has opened a later epoch, this completes the
   *   promotion.
   * - Otherwise this withdraws the promotion.
   *
   * The promotion cannot still be running, because the caller holds the change lock.
   */
  async #settleOwnVote(peers: readonly PeerState[], before: BeforePoll): Promise<void> {
    const { own: vote } = this.#book;
    const { state, ended } = this.#facts;
    // Skip a vote that was cast during this poll, because the peers' states may be older than the vote. The
    // next poll handles it.
    if (vote === undefined || !before.voteIds.includes(vote.epoch.id)) return;
    if (state === 'starting' || state === 'stopping' || state === 'failed') return;
    if (
      (state === 'following' || state === 'promised') &&
      ended?.nextEpoch.id === vote.epoch.id &&
      !this.#isOvertaken(peers)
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

  /**
   * Returns true if a peer has a later epoch than this node. This node must then not open an epoch itself.
   */
  #isOvertaken(peers: readonly PeerState[]): boolean {
    const own = this.#facts.peerState();
    return peers.some((peer) => judgePeer(own, peer).kind === 'superseded');
  }

  /** Withdraws a vote durably. If no vote remains, this node resumes following. */
  async giveUp({ epoch }: Vote): Promise<void> {
    await this.#book.withdraw(epoch.id);
    if (this.#facts.state === 'promised' && this.#book.latest === null) this.#parts.following.resume();
  }

  /**
   * Chooses the primary to follow: the one with the latest epoch. A primary is skipped if following it would
   * break a vote that this node has cast.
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
      // Two primaries with the same epoch number fence each other, so follow neither until an operator
      // promotes one.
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
    // A diverged node in the same epoch as the primary stays diverged. The two logs have different records
    // within that epoch. Only a later epoch or an operator can resolve this conflict.
    if (state === 'diverged' && isSameEpoch) return;
    const forkLsn = sharedWith(own, primary);
    if (state === 'following' && this.#keepsUpstream(isSameEpoch, forkLsn >= own.end.lsn)) {
      return this.#parts.following.reconnect();
    }
    // Stop if this node knows no URL that reaches the primary. That is the case if the primary advertises
    // this node's own URL, and did not answer the poll at any other URL.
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
      // A snapshot download is under way and retries by itself. Just point its next attempt at the primary.
      // Exception: if the operator chose another upstream and that one is ready to serve, keep it.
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
    if (isRejoinAllowed || beyond.every((epoch) => this.#isOwnTerm(own, epoch))) {
      if (state !== 'fenced') {
        this.#parts.fence(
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
   * Handles a log whose checksum differs from the primary's. One of the two logs is damaged, and this node
   * cannot tell which. So it replaces its own data only if an operator has allowed that.
   *
   * Otherwise it does nothing. It does not even reconnect, because the primary would refuse it.
   */
  async #replaceDamaged(primary: PeerState): Promise<void> {
    if (this.#parts.fencing.isRejoinAllowed) await this.#parts.following.replaceDamaged(primary.url);
  }

  /**
   * Returns true if this replica should keep following the node that it follows now (its upstream). A brief
   * outage is no reason to switch.
   *
   * If the primary has changed, the replica keeps its upstream only if both of these hold:
   *
   * - The operator chose a replica as the upstream.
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
   * Returns true if it is certain that `target` never opened `epoch`. Call it once `target` has stopped
   * trying to become that epoch's primary.
   *
   * Normally it is enough to check that the target's history lacks the epoch. But if the target's disk was
   * rolled back, the target may have opened the epoch and forgotten it. For such a target, this also checks
   * that every other member's history lacks the epoch.
   */
  #isGivenUp(epoch: EpochRef, target: PeerState, asked: ReadonlyMap<string, PeerState>): boolean {
    const knowsNothing = (peer: PeerState | undefined): boolean => {
      // Do not trust the history of a peer that may not have read its log yet. That is a peer that is
      // starting, or whose state this release does not recognize.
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
   * Makes this node the primary again after a failed switchover. This node has already ended its epoch for a
   * successor. Once that successor has given up for good, this node opens a new epoch itself.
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
    // Open the new epoch with the number that was reserved for the successor, never with a higher one.
    //
    // A failover may have happened meanwhile without this node, and the failover's epoch must outrank this
    // one. Using the reserved number guarantees that. Any such failover needed the successor's vote, and the
    // successor votes only for numbers above the reserved one.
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
    void this.#parts.announce();
  }
}
