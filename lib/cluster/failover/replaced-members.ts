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
   * Removes a node's old id from the member list after that node has lost its data.
   *
   * Such a node returns with the same name and URL, but a new id. The old id never answers again. While it is
   * listed, failovers need `--force`, and new replicas can't count toward acknowledging writes.
   *
   * An old id is removed only if two other members are known to the whole cluster (`isSettled`). This
   * protects the writes that only the new id has confirmed, in case someone restores the old disk and
   * promotes it:
   * - The restored node has never heard of the new id.
   * - Its failover must ask every member but the primary, so it asks at least one of those two members.
   * - That member's answer names the new id, which is then asked too.
   */
  async remove(peers: readonly PeerState[]): Promise<void> {
    const { members, logger } = this.#parts;
    if (this.#facts.state !== 'primary') return;
    const own = this.#facts.peerState();
    const termStartLsn = this.#termStartLsn(own);
    // A member that is not yet in every node's member list (`isSettled`) counts as new. Only a new member may
    // be taken for a wiped node that has come back. An older member has run side by side with the rest, so it
    // is a separate node even if it shares a name with one of them.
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
      // Before removing the old member, check that its replacement really runs at the old member's URL. Call
      // that URL, and see which node id answers.
      if (successor !== own && !holdsAll((await this.#parts.peers.askStates([url])).get(successor.nodeId))) {
        continue;
      }
      // Keep the old member if it is still receiving the log from this primary. It is alive, and the new node
      // has only taken over its URL. Removing it could lose a write that no other replica has.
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
   * Returns an upper bound for the LSN that a member can have confirmed, if it has not connected since this
   * node started or became the primary. The bound is the end of this node's log at that time.
   *
   * The log's end is read at the first call, when it may have grown. A bound that is too high is safe.
   */
  #termStartLsn({ end }: PeerState): number {
    const epochId = this.#facts.term.lastEpochId;
    const term = this.#term?.epochId === epochId ? this.#term : { epochId, lsn: end.lsn };
    this.#term = term;
    return term.lsn;
  }
}
