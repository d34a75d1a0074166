/** Lets the primary remove the members that a wiped node has replaced. */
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
   * Removes the old ids of wiped nodes. A wiped node returns with the same name and URL but a new id. Its old
   * id never answers again, which keeps new members from being settled and blocks unforced failovers.
   *
   * The old disk may still come back, with its old member list, and be promoted. A failover skips the
   * primary, so at least two other settled members must exist: one of them is then asked, and names the
   * successor.
   */
  async remove(peers: readonly PeerState[]): Promise<void> {
    const { members, logger } = this.#parts;
    if (this.#facts.state !== 'primary') return;
    const own = this.#facts.peerState();
    const termStartLsn = this.#termStartLsn(own);
    // A settled member has coexisted with all other members, so it replaces none of them, even if it has the
    // same name.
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
      // The URL that the successor reports is no proof: the successor must actually answer at that URL.
      if (successor !== own && !holdsAll((await this.#parts.peers.askStates([url])).get(successor.nodeId))) continue;
      // A member that is still streaming has only lost its URL, and may confirm writes that no other replica
      // has.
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
   * Returns the end of the log at the first call in this term. A member that has not connected since this
   * node started or became the primary cannot have confirmed a later LSN.
   */
  #termStartLsn({ end }: PeerState): number {
    const epochId = this.#facts.term.lastEpochId;
    const term = this.#term?.epochId === epochId ? this.#term : { epochId, lsn: end.lsn };
    this.#term = term;
    return term.lsn;
  }
}
