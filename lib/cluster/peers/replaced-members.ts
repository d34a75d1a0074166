/**
 * Lets the primary remove a wiped node's old id from the member list.
 *
 * Such a node returns with the same name and URL, but a new id. While the old id is listed, failovers need
 * `--force`, and new replicas can't count toward acknowledging writes.
 */
import { Component } from '../component.ts';
import type { NodeControls } from '../node-controls.ts';
import type { PeerQuestions } from './peer-questions.ts';
import type { PeerState } from './peer-state.ts';

interface ReplacedMembersDependencies extends NodeControls {
  readonly peers: Pick<PeerQuestions, 'askStates'>;
}

export class ReplacedMembers extends Component<ReplacedMembersDependencies> {
  #term: { readonly epochId: string | null; readonly lsn: number } | undefined;

  /**
   * The removal needs two other settled members, to protect the writes that only the new id has confirmed. A
   * node that is restored from the old disk has never heard of the new id. But its failover must ask every
   * member except the primary, and so at least one of those two, which reports the new id.
   */
  async remove(peers: readonly PeerState[]): Promise<void> {
    const { members, logger } = this.shared;
    // With an arbiter, `LeaderRecordKeeper` removes the old id, once that is no holder any more.
    if (this.shared.facts.state !== 'primary' || this.shared.facts.recordedIds !== null) return;
    const own = this.shared.facts.peerState();
    const termStartLsn = this.#termStartLsn(own);
    // Only an unsettled member can be a wiped node. A settled one has run side by side with the others, so it
    // is a separate node even if it shares a name with one of them.
    const isNew = (peer: PeerState): boolean =>
      members.all.some(({ nodeId, isSettled }) => nodeId === peer.nodeId && isSettled !== true);
    const present = [own, ...peers.filter((peer) => peer.isReady && peer.isFollowing)].filter(isNew);
    for (const { nodeId, name, url } of members.all) {
      const holdsAll = (peer: PeerState | undefined): boolean =>
        peer !== undefined && peer.end.lsn >= (this.shared.facts.confirmedLsn(nodeId) ?? termStartLsn);
      const successor = present.find(
        (peer) => peer.nodeId !== nodeId && peer.name === name && peer.url === url && holdsAll(peer),
      );
      if (successor === undefined) continue;
      const witnesses = members.all.filter(
        (member) =>
          member.isSettled === true && member.nodeId !== nodeId && member.nodeId !== successor.nodeId,
      );
      if (witnesses.length < 2) continue;
      // Check that the replacement really answers at the old member's URL.
      if (successor !== own && !holdsAll((await this.shared.peers.askStates([url])).get(successor.nodeId))) {
        continue;
      }
      // If the old member still streams, the new node has only taken over its URL. Removing the old member
      // could lose a write that no other replica has.
      if (this.shared.facts.state !== 'primary' || this.shared.facts.isStreamingTo(nodeId)) continue;
      logger.info('a member has come back with a new node id: its former id is removed from the members', {
        member: name,
        url,
        formerNodeId: nodeId,
      });
      await this.shared.dropMember(nodeId);
    }
  }

  /**
   * Returns an upper bound on what a member can have confirmed if it has not connected since this node
   * started or became the primary. It is the end of the log at the first call in each epoch.
   */
  #termStartLsn({ end }: PeerState): number {
    const epochId = this.shared.facts.term.lastEpochId;
    const term = this.#term?.epochId === epochId ? this.#term : { epochId, lsn: end.lsn };
    this.#term = term;
    return term.lsn;
  }
}
