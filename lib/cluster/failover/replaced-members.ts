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
   * Removes the old ids of wiped nodes from the member list.
   *
   * A wiped node returns with the same name and URL, but a new id. Its old id never answers again. While the
   * old id is listed, failovers need `--force`, and no new member can become settled (known to all members).
   *
   * The old id is removed only if at least two other members are settled. This guards against someone
   * restoring the node's old disk and promoting it:
   * - The restored node does not know the new id, yet its failover must ask that id too.
   * - A failover may skip only the primary, so it asks at least one of the two settled members.
   * - That member's answer names the new id.
   */
  async remove(peers: readonly PeerState[]): Promise<void> {
    const { members, logger } = this.#parts;
    if (this.#facts.state !== 'primary') return;
    const own = this.#facts.peerState();
    const termStartLsn = this.#termStartLsn(own);
    // Only a new member can be a wiped node that has come back. A member is new until all others know it
    // (`isSettled`). After that it has run alongside them, so it is a separate node even if it shares a name.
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
      // The node with the new id claims to have the old member's URL. Verify that by calling the URL and
      // checking who answers.
      if (successor !== own && !holdsAll((await this.#parts.peers.askStates([url])).get(successor.nodeId))) {
        continue;
      }
      // Keep the old id if it still streams from this primary. Then the old member was not wiped, and the new
      // node has merely taken over its URL. The old member may be the only replica that has some write.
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
   * Returns where this node's log ended when it started as the primary or was promoted. A member that has not
   * connected since cannot have confirmed more than this.
   *
   * The value is read at the first call, so it may be too high. That is safe for an upper bound.
   */
  #termStartLsn({ end }: PeerState): number {
    const epochId = this.#facts.term.lastEpochId;
    const term = this.#term?.epochId === epochId ? this.#term : { epochId, lsn: end.lsn };
    this.#term = term;
    return term.lsn;
  }
}
