/** Carries out failover decisions: points this node at a new primary, and pauses or resumes replication. */
import { Component } from '../component.ts';
import type { NodeControls } from '../node-controls.ts';
import { commitsWrites, isEnding } from '../role-machine.ts';
import { givesWay } from '../peers/find-clone.ts';
import { findFork } from '../peers/find-fork.ts';
import { fulfilVotes } from '../votes/fulfil-votes.ts';
import type { PeerState } from '../peers/peer-state.ts';

export class Following extends Component<NodeControls> {
  /**
   * Makes this node a replica of the peer, durably. The peer must have all of this node's log. It is the primary,
   * unless this node is a read replica.
   */
  async follow({ nodeId, url }: PeerState): Promise<void> {
    const { directory, members, book, role, generation, upstream, upstreamAddress, fencing } = this.shared;
    await upstream.stop();
    await upstreamAddress.set(url);
    // Keep the fence during a snapshot download. If the node restarted before the download ends, it would
    // serve its outdated data.
    if (role.state !== 'bootstrapping') await directory.changeIdentity({ kind: 'fence', fence: null });
    fencing.setRejoinAllowed(false);
    // Answer the writes that this node accepted as the primary and that still wait for replicas.
    //
    // The new primary has them all, so it may count as one replica. That is safe only if both nodes are
    // settled, so that any later failover asks one of them. They are looked up by id, because a URL stays the
    // same when a node loses its data.
    const areBothSettled = [directory.identity.nodeId, nodeId].every((id) =>
      members.all.some((member) => member.nodeId === id && member.isSettled === true),
    );
    generation.releaseWaiters(
      'ack-timeout',
      'the primary has changed: the new one has the write, but too few others have confirmed it',
      areBothSettled ? 1 : 0,
    );
    await fulfilVotes(book, generation.engine);
    if (role.state === 'bootstrapping' || isEnding(role.state)) return;
    generation.admitFollowers();
    // A snapshot download may have finished during the awaits above, and opened a new stream.
    await upstream.stop();
    // The old upstream may have sent this node into a bootstrap while the stream was closing.
    if (this.shared.role.state === 'bootstrapping' || isEnding(role.state)) return;
    role.apply('primary-found');
  }

  /**
   * Returns true if this node steps down for its clone: it takes a new id, and becomes the clone's replica.
   * @param isFollowed true if the replicas already follow the clone. This node then always steps down.
   */
  async yieldToClone(clone: PeerState, isFollowed: boolean): Promise<boolean> {
    const { environment, directory, role, generation, facts, fencing, idChange, replacement } = this.shared;
    const { wal } = generation.engine!;
    // A node that has just started from a copied directory has written nothing, so the clone has its whole
    // log.
    const forkLsn = directory.isCopy ? wal.end.lsn : await findFork(wal, clone.url, environment);
    if (!isFollowed && !givesWay(facts.peerState(), clone, forkLsn)) return false;
    const reason =
      `${clone.name} (${clone.url}) is the primary with this node's id: ` +
      'one data directory is a copy of the other';
    if (commitsWrites(role.state) || forkLsn < wal.end.lsn) fencing.fence('superseded', reason);
    await fencing.untilIdle();
    if (forkLsn < wal.end.lsn) {
      await replacement.replaceDamaged(clone.url, forkLsn, () => idChange.takeNewId(reason));
    } else {
      await idChange.takeNewId(reason);
      await this.follow(clone);
    }
    return true;
  }

  /**
   * Replaces this node's data with a snapshot from `url`, whose log has the same epochs but different
   * content. The operations after the fork go to a salvage file.
   */
  async replaceDamaged(url: string): Promise<void> {
    const { environment, generation, replacement } = this.shared;
    await replacement.replaceDamaged(url, await findFork(generation.engine!.wal, url, environment));
  }

  /** Call this after the upstream has refused a stream. */
  reconnect(): void {
    const { generation, upstream, upstreamAddress } = this.shared;
    if (generation.engine !== undefined) upstream.restart(upstreamAddress.url!, generation.engine);
  }

  /** Pauses replication for a vote. Resolves when this node no longer stores or confirms any operation. */
  async pause(): Promise<void> {
    const { role, upstream } = this.shared;
    await upstream.stop();
    if (role.state === 'following' || role.state === 'handed-over') role.apply('promised');
  }

  /** Undoes `pause`, after the promotion has been abandoned. */
  resume(): void {
    const { directory, role, fencing } = this.shared;
    if (role.state !== 'promised') return;
    fencing.setRejoinAllowed(false);
    // A primary that has handed over has no upstream. It goes back to waiting for its successor.
    role.apply(directory.identity.role === 'primary' ? 'released-handed-over' : 'released');
  }
}
