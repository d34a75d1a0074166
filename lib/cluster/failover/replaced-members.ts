/** Lets the primary remove a node's old id from the member list after the node was wiped and got a new id. */
import type { Logger } from '../../env/observe/logger.ts';
import type { MemberList } from '../membership/member-list.ts';
import type { NodeFacts } from './node-facts.ts';
import type { PeerQuestions } from './peer-questions.ts';
import type { PeerState } from './peer-state.ts';

export interface ReplacedMembersParts {
  readonly logger: Logger;
  readonly facts: NodeFacts;
  readonly members: MemberList;
  readonly peers: Pick<PeerQuestions, 'askStates'>;
  readonly dropMember: (nodeId: string) => Promise<void>;
}

export class ReplacedMembers {
  readonly #parts: ReplacedMembersParts;
  readonly #facts: NodeFacts;
  #term: { readonly epochId: string | null; readonly lsn: number } | undefined;

  constructor(parts: ReplacedMembersParts) {
    this.#parts = parts;
    this.#facts = parts.facts;
  }

  /**
   * Removes the old ids of wiped nodes from the member list. A wiped node returns with the same name and URL
   * but a new id. Its old id never answers again. That blocks unforced failovers, and keeps new members from
   * becoming settled (known to all members).
   *
   * An old id is removed only if at least two other settled members exist. The reason is that someone may
   * restore the node's old disk and promote it. The member list on that disk lacks the new id. The failover
   * may skip the primary, but must still ask at least one of those two members. That member tells it about
   * the new id.
   */
  async remove(peers: readonly PeerState[]): Promise<void> {
    const { members, logger } = this.#parts;
    if (this.#facts.state !== 'primary') return;
    const own = this.#facts.peerState();
    const termStartLsn = this.#termStartLsn(own);
    // Only a new member can be a wiped node that has returned. A settled member (one that all members know)
    // has run side by side with all the others, so it replaces none of them, even if it has the same name.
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
      // Check that the node with the new id really answers at the old id's URL. Its own claim to that URL is
      // no proof.
      if (successor !== own && !holdsAll((await this.#parts.peers.askStates([url])).get(successor.nodeId))) continue;
      // Keep the old id if a node with that id still streams from this primary. That node was not wiped;
      // another node has only taken over its URL. It may still confirm writes that no other replica has.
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
   * Returns the LSN at which the log ended when this method was first called after this node's start or
   * promotion. A member that has not connected since that start or promotion cannot have confirmed more.
   */
  #termStartLsn({ end }: PeerState): number {
    const epochId = this.#facts.term.lastEpochId;
    const term = this.#term?.epochId === epochId ? this.#term : { epochId, lsn: end.lsn };
    this.#term = term;
    return term.lsn;
  }
}
