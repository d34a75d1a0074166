/** Checks whether a node that was the primary when it last ran has been replaced or cloned since. */
import type { LogOnce } from '../../env/observe/log-once.ts';
import type { Coordination } from '../coordination.ts';
import { findClone } from '../peers/find-clone.ts';
import { judgePeer } from '../peers/judge-peer.ts';
import type { PeerState } from '../peers/peer-state.ts';

/**
 * Asks the other nodes once. If one of them is the rightful primary, this node is fenced or follows it.
 * @param waiting is told why the node has to ask again.
 * @returns the peers' states if they hold nothing against this node, and otherwise undefined.
 */
export async function lookForRivals(
  { facts, following, coordinator }: Coordination,
  waiting: LogOnce,
): Promise<readonly PeerState[] | undefined> {
  const { state } = facts;
  const hasMovedOn = (): boolean => facts.state !== state || coordinator.changeUnderWay?.kind === 'promotion';
  const answers = await coordinator.peers.askOthers();
  if (hasMovedOn()) return undefined;
  const own = facts.peerState();
  const clone = findClone(own, answers, (nodeId) => facts.isStreamingTo(nodeId));
  const hasYielded =
    clone?.primary !== undefined && (await following.yieldToClone(clone.primary, clone.isFollowed));
  if (hasYielded || hasMovedOn()) return undefined;
  const peers = answers.filter(({ nodeId }) => nodeId !== own.nodeId);
  for (const peer of peers) {
    // A peer with a longer log in the same epoch normally shows that this node has lost data. But a clone is
    // probably the real primary, so its replicas are expected to be ahead of this node.
    const isRival = clone === undefined || judgePeer(own, peer).kind !== 'ahead';
    if (isRival && coordinator.judgeRival(peer)) return undefined;
  }
  if (clone === undefined || clone.primary !== undefined) return peers;
  waiting.note(clone.reason);
  return undefined;
}
