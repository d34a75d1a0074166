/**
 * Answers the requests that other nodes send for a change of primary. `PeerQuestions` is the sending side.
 *
 *   /peer/state     exchange states with the sender
 *   /peer/promise   vote for the sender's promotion, then report where this node's log ends
 *   /peer/withdraw  release that vote, because the sender has given up its promotion
 *   /peer/handover  end this primary's epoch, so that the sender can take over in a switchover
 */
import * as v from 'valibot';
import { type ErrorCode, ShiplogError } from '../../base/errors.ts';
import { isId } from '../../base/id.ts';
import { ID, validated } from '../../base/schema.ts';
import type { TransportRequest, TransportResponse } from '../../env/network/transport.ts';
import { isWithinReach } from '../../protocol/epoch-history.ts';
import { Component } from '../component.ts';
import type { ChangeLock } from '../epochs/change-lock.ts';
import { highestEpochNumber } from '../epochs/epoch-numbers.ts';
import { peerAnswer, readPeerCall } from '../peers/peer-calls.ts';
import { type PeerState, encodePeerState, parsePeerState, parseVote } from '../peers/peer-state.ts';
import type { RoleChanges } from '../role-changes.ts';
import { SWITCHOVER_BEHIND_MAX } from './promotion-plan.ts';
import { EPOCH_REF, type Vote } from '../votes/vote-book.ts';

/** The most votes that a node keeps open. */
const VOTES_MAX = 64;

const WITHDRAWAL = v.object({ epoch: EPOCH_REF, nodeId: ID });

interface PromotionRequestsDependencies extends RoleChanges {
  readonly lock: ChangeLock;
  /** Withdraws a vote durably, and resumes replication if no vote remains. */
  readonly giveUp: (vote: Vote) => Promise<void>;
  /** Receives each state that a peer sends, before this node answers with its own state. */
  readonly onState: (peer: PeerState) => void;
  readonly onHandedOver: () => void;
}

export class PromotionRequests extends Component<PromotionRequestsDependencies> {
  /** Returns undefined for any other path. */
  async serve(path: string, request: TransportRequest): Promise<TransportResponse | undefined> {
    switch (path) {
      case '/peer/state':
        return this.#serveState(await readPeerCall(request));
      case '/peer/promise':
        return this.#serveVote(await readPeerCall(request));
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
    this.shared.onState(peer);
    return peerAnswer(encodePeerState(this.shared.facts.peerState()));
  }

  async #serveVote(content: Readonly<Record<string, unknown>>): Promise<TransportResponse> {
    const { clusterId, promise: wanted, isForced } = content;
    const vote = parseVote(wanted);
    if (vote.targetNodeId === this.shared.facts.nodeId) {
      throw new ShiplogError(
        'duplicate-node',
        'this node sent the request to itself: the member that it looks for has another address',
      );
    }
    const activity = `voting for ${vote.targetUrl}`;
    return this.shared.lock.runAfterSearch({ kind: 'other', activity }, async () => {
      const own = this.shared.facts.peerState();
      if (clusterId !== own.clusterId) {
        throw new ShiplogError(
          'other-cluster',
          `this node belongs to cluster ${own.clusterId}, ` +
            `the promotion to ${isId(clusterId) ? clusterId : 'none'}`,
        );
      }
      if (!this.shared.book.votes.some(({ epoch }) => epoch.id === vote.epoch.id)) {
        this.#checkVote(own, vote, isForced === true);
        // Keep this order: save the vote, stop confirming writes, then report where the log ends. That way
        // this node never confirms a write beyond the reported end, even if it crashes and restarts.
        await this.shared.book.cast(vote);
      }
      await this.shared.following.pause();
      return peerAnswer(encodePeerState(this.shared.facts.peerState()));
    });
  }

  #checkVote(own: PeerState, vote: Vote, isForced: boolean): void {
    const { state } = this.shared.facts;
    const refuse = (why: string, code: ErrorCode = 'promotion-refused'): never => {
      throw new ShiplogError(code, `${own.name} (${own.url}) ${why}`, {
        extra: { state: encodePeerState(own) },
      });
    };
    if (state === 'primary' || state === 'handing-over') {
      refuse(`is the primary of epoch ${own.history.current?.number}`);
    }
    if (state === 'starting' || state === 'stopping' || state === 'failed') refuse(`is ${state}`);
    if (state === 'proving') {
      refuse('has restarted as the primary: try again in a few seconds', 'promotion-under-way');
    }
    const highest = highestEpochNumber(this.shared.facts, this.shared.book);
    // The target can retry with a higher number.
    if (vote.epoch.number <= highest) {
      refuse(
        `has voted for epoch ${highest} already, asked for ${vote.epoch.number}: try again`,
        'promotion-under-way',
      );
    }
    if (!isWithinReach(vote.epoch.number, highest)) {
      refuse(`knows of epoch ${highest}, and rejects epoch ${vote.epoch.number} as too far ahead`);
    }
    if (this.shared.book.votes.length >= VOTES_MAX) {
      refuse(`has voted for ${VOTES_MAX} promotions that never finished`);
    }
    // While this node receives the log, the primary is alive. It may itself want to open a new epoch, though.
    const isFromPrimary = own.heard?.primaryNodeId === vote.targetNodeId;
    if (own.isFollowing && state === 'following' && !isFromPrimary && !isForced) {
      refuse(
        'still has a live stream from the primary: if that is gone, try again in a few seconds',
        'promotion-under-way',
      );
    }
  }

  async #serveWithdraw(content: Readonly<Record<string, unknown>>): Promise<TransportResponse> {
    const withdrawal = validated(WITHDRAWAL, content);
    if (withdrawal === undefined) {
      throw new ShiplogError('bad-request', 'a withdrawal names an epoch and the target');
    }
    const { epoch, nodeId } = withdrawal;
    await this.shared.lock.runAfterSearch({ kind: 'other', activity: 'withdrawing a vote' }, async () => {
      const vote = this.shared.book.votes.find(
        (each) => each.epoch.id === epoch.id && each.targetNodeId === nodeId,
      );
      if (vote !== undefined) await this.shared.giveUp(vote);
    });
    return peerAnswer({});
  }

  async #serveHandover(content: Readonly<Record<string, unknown>>): Promise<TransportResponse> {
    const { clusterId, target } = content;
    const state = parsePeerState(target);
    const epoch = validated(EPOCH_REF, content['epoch']);
    if (epoch === undefined) throw new ShiplogError('bad-request', 'a handover names the next epoch');
    const activity = `handing over to ${state.url}`;
    const end = await this.shared.lock.runAfterSearch({ kind: 'other', activity }, async () => {
      const own = this.shared.facts.peerState();
      const refuse = (why: string): never => {
        throw new ShiplogError('promotion-refused', `${own.name} (${own.url}) ${why}`);
      };
      if (clusterId !== own.clusterId) {
        throw new ShiplogError('other-cluster', `this node belongs to cluster ${own.clusterId}`);
      }
      if (this.shared.facts.state !== 'primary') refuse(`is ${this.shared.facts.state}, not the primary`);
      if (!this.shared.members.all.some((member) => member.nodeId === state.nodeId)) {
        refuse(`does not know ${state.name} as a member`);
      }
      // A primary that ignores the leader record could acknowledge writes while a holder takes over.
      const isBound = this.shared.facts.recordedIds !== null && own.failover?.pause.isPaused === false;
      if (isBound && state.failover?.arbiter !== own.failover.arbiter) {
        refuse(`uses an arbiter that ${state.name} does not use: run shiplog failover pause first`);
      }
      if (epoch.number <= highestEpochNumber(this.shared.facts, this.shared.book)) {
        refuse(`is beyond epoch ${epoch.number} already`);
      }
      if (!isWithinReach(epoch.number, highestEpochNumber(this.shared.facts, this.shared.book))) {
        refuse(
          `is in epoch ${own.history.current?.number}, and rejects epoch ${epoch.number} as too far ahead`,
        );
      }
      const behind = own.end.lsn - (this.shared.facts.confirmedLsn(state.nodeId) ?? state.end.lsn);
      if (behind > SWITCHOVER_BEHIND_MAX) {
        refuse(`finds ${state.name} ${behind} operations behind: wait until it has caught up`);
      }
      return this.shared.epochs.endEpoch(state.nodeId, epoch);
    });
    this.shared.onHandedOver();
    return peerAnswer({ end });
  }
}
