/** Lets a restarted primary go on once it is proven, and fences it if it is refuted. */
import { LIMITS } from '../../../base/limits.ts';
import { LogOnce } from '../../../env/observe/log-once.ts';
import { sleep } from '../../../env/time/clock.ts';
import { NO_WRITES_YET } from '../../../protocol/failover-document.ts';
import { Component } from '../../component.ts';
import { mayHoldEarlyGroup, membersInDoubt } from '../../peers/early-group-holder.ts';
import type { PeerState } from '../../peers/peer-state.ts';
import { lookForRivals } from '../../promotion/primary-start.ts';
import { namesOf } from '../../membership/member-list.ts';
import type { LeaderRecordKeeper } from '../leader-record-keeper.ts';
import { EarlyGroupRecovery } from './early-group-recovery.ts';
import { renewEpoch } from './epoch-renewal.ts';
import type { ProofState } from './proof.ts';

/**
 * A primary whose first decision depends on the holders waits this long for the leader record, which names
 * them.
 */
const FIRST_READ_MS = 1_500;
const ASK_AGAIN_MS = 250;

interface PrimaryRestartDependencies extends ProofState {
  readonly keeper: Pick<LeaderRecordKeeper, 'resumeTerm' | 'stepDownIfReplaced'>;
}

export class PrimaryRestart extends Component<PrimaryRestartDependencies> {
  readonly #waiting = new LogOnce(this.shared.logger, NO_WRITES_YET);
  readonly #earlyGroup = new EarlyGroupRecovery(this.shared);

  /** Ends the state `starting`, in which the node has found no rival among these peers. */
  async begin(peers: readonly PeerState[]): Promise<void> {
    const { clock, facts, role, members, register, reports, keeper, proof } = this.shared;
    for (const peer of peers) reports.note(peer);
    const isAnyAway = members.all.some(
      ({ nodeId }) => nodeId !== facts.nodeId && peers.every((peer) => peer.nodeId !== nodeId),
    );
    if (isAnyAway || this.shared.hasArchive || this.#earlyGroupHolder(peers) !== undefined) {
      await Promise.race([register.read(), sleep(clock, FIRST_READ_MS)]);
    }
    if (facts.state !== 'starting') return;
    const isBound = keeper.resumeTerm();
    if (!isBound) proof.accept();
    this.#decide(peers);
    if (facts.state === 'starting') role.apply('recovered-unproven');
  }

  /** Asks the peers again, and returns the time until the next call is due. */
  async prove(): Promise<number> {
    const { facts, coordinator, reports, earlyMark } = this.shared;
    const isServing = facts.state !== 'proving';
    const peers = isServing
      ? await coordinator.peers.askOthers()
      : await lookForRivals(this.shared, this.#waiting);
    const isUndecided = facts.state === 'proving' || facts.state === 'primary';
    if (peers !== undefined && isUndecided && coordinator.changeUnderWay?.kind !== 'promotion') {
      for (const peer of peers) reports.note(peer);
      this.#decide(peers);
      if (facts.state === 'proving' && earlyMark.isInherited) await this.#resolveEarlyGroup(peers);
    }
    return isServing ? LIMITS.heartbeatIntervalMs : ASK_AGAIN_MS;
  }

  /** Makes sure that no position of a group which the previous process has streamed is given out again. */
  async #resolveEarlyGroup(peers: readonly PeerState[]): Promise<void> {
    const holder = this.#earlyGroupHolder(peers);
    if (holder !== undefined) await this.#earlyGroup.attempt(holder);
    else if (this.shared.proof.isProven) await renewEpoch(this.shared, peers);
  }

  #earlyGroupHolder(peers: readonly PeerState[]): PeerState | undefined {
    const own = this.shared.facts.peerState();
    return peers.find((peer) => mayHoldEarlyGroup(own, peer));
  }

  #decide(peers: readonly PeerState[]): void {
    const { facts, fencing, coordinator, keeper, proof } = this.shared;
    if (keeper.stepDownIfReplaced()) return;
    const plan = proof.attempt(peers);
    if (plan.kind === 'refuted') {
      fencing.fence('lost-data', `this node's disk is a clone, or was rolled back: ${plan.reason}`);
      return coordinator.wake();
    }
    if (facts.state === 'primary') return;
    if (plan.kind === 'proven' || (plan.kind === 'challenge' && plan.mayServe)) {
      this.#resumeEpoch(peers);
    } else {
      this.#waiting.note(plan.reason);
    }
  }

  #resumeEpoch(peers: readonly PeerState[]): void {
    const { facts, role, earlyMark } = this.shared;
    const inDoubt = earlyMark.isInherited ? membersInDoubt(facts, peers) : [];
    if (inDoubt.length > 0) {
      return this.#waiting.note(
        `it did not stop cleanly, and needs a new epoch or a stream to ${namesOf(inDoubt)}`,
      );
    }
    earlyMark.resolve();
    role.apply('recovered-as-primary');
  }
}
