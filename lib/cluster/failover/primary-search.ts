/**
 * Decides from the peers' states what a node that is not the primary does next: follow a primary, set its own
 * operations aside and rejoin, or stop as diverged. It also resolves the votes of interrupted promotions.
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
 * What this node was waiting for when a poll began. `voteIds` has the epoch id of each open vote. If the log
 * ended with a handover, `endedId` is the id of the epoch that the successor was to open.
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

  /** Returns the reason why no known URL leads to the primary, if that is the case. */
  get failureReason(): string | undefined {
    return this.#addressFailure.reason;
  }

  /**
   * Acts on the results of one poll. The caller holds the change lock.
   * @param peers all states received since the previous poll, including those that peers sent unasked.
   * @param asked only the answers to this poll. Only these are sure to be newer than `before`.
   * @param before what this node was waiting for when the poll began.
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
    // Release the votes for abandoned promotions whatever this node's state is, not only while it is paused
    // for a vote (`promised`). Any open failover vote keeps this node from following a primary whose epoch
    // number is lower than the vote's.
    await this.#releaseIfWithdrawn(asked, before);
    if (state === 'handed-over' && !this.#isOvertaken(peers)) await this.#takeBackIfWithdrawn(asked, before);
    if (state === 'following' && !this.#facts.peerState().isFollowing) this.#parts.following.reconnect();
  }

  /**
   * Completes or withdraws this node's own promotion after an error or a crash interrupted it, so that the
   * voters do not wait forever. It completes the promotion if the old primary has already handed over to this
   * node and no peer has opened a later epoch. The caller holds the change lock, so no promotion is running.
   */
  async #settleOwnVote(peers: readonly PeerState[], before: BeforePoll): Promise<void> {
    const { own: vote } = this.#book;
    const { state, ended } = this.#facts;
    // If the vote was cast after the poll began, leave it to the next poll, which has fresh peer states.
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

  /** Returns true if a peer has opened a later epoch. This node must then not open an epoch itself. */
  #isOvertaken(peers: readonly PeerState[]): boolean {
    const own = this.#facts.peerState();
    return peers.some((peer) => judgePeer(own, peer).kind === 'superseded');
  }

  /** Withdraws a vote durably. If no vote remains, this node resumes following. */
  async giveUp({ epoch }: Vote): Promise<void> {
    await this.#book.withdraw(epoch.id);
    if (this.#facts.state === 'promised' && this.#book.latest === null) this.#parts.following.resume();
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
    // Stay diverged if the logs forked within the primary's current epoch. Only a later epoch or an operator
    // can resolve that.
    if (state === 'diverged' && isSameEpoch) return;
    const forkLsn = sharedWith(own, primary);
    if (state === 'following' && this.#keepsUpstream(isSameEpoch, forkLsn >= own.end.lsn)) {
      return this.#parts.following.reconnect();
    }
    // Stop if no known URL leads to the primary: it did not answer the poll, and the URL that it advertises
    // is this node's own.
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
      // The snapshot download retries by itself, so only redirect its next attempt to the primary. Keep the
      // upstream that the operator configured if that upstream is ready to serve.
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
   * Returns true if the given epoch lies within this node's latest term. A term is an unbroken period as the
   * primary. It can span several epochs, because a primary opens a new epoch to undo a handover or to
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
   * Handles a log whose checksum differs from the primary's. This node cannot know which of the two logs is
   * damaged, so it replaces its data only if an operator has allowed that. Until then it does not even try to
   * follow again, because the primary would refuse.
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
   * Returns true if `target`, which has stopped trying to promote itself into `epoch`, never opened that
   * epoch. Normally it is enough that the target's history lacks the epoch. If the target's disk was rolled
   * back, every other member must also report a history without the epoch.
   */
  #isGivenUp(epoch: EpochRef, target: PeerState, asked: ReadonlyMap<string, PeerState>): boolean {
    const knowsNothing = (peer: PeerState | undefined): boolean => {
      // A starting peer has not read its log yet, so its history proves nothing. The same may be true of a
      // peer in an unknown state.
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
   * Undoes a handover. If this node ended its epoch for a switchover and the chosen successor has durably
   * given up, this node becomes the primary again in a new epoch.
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
    // Reuse the number of the abandoned epoch, and never take a higher one. A failover may have run meanwhile
    // without this node, and its epoch must supersede the one opened here. The failover's number is sure to
    // be higher: this node's chosen successor voted in it, and the successor votes only for numbers above
    // that of the abandoned epoch.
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
