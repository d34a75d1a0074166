/**
 * Chooses the number of a new epoch. It must be higher than that of every earlier epoch, including those that
 * were only planned: another node may have opened one without this node's knowledge.
 */
import { isWithinReach } from '../../protocol/epoch-history.ts';
import type { NodeFacts } from '../peers/node-facts.ts';
import type { PeerState } from '../peers/peer-state.ts';
import type { VoteBook } from '../votes/vote-book.ts';

/** Returns the highest epoch number that this node has opened, seen, voted for or handed over to. */
export function highestEpochNumber(facts: NodeFacts, book: VoteBook): number {
  return Math.max(
    facts.peerState().history.current?.number ?? 0,
    ...book.votes.map(({ epoch }) => epoch.number),
    book.numberMax,
    facts.ended?.nextEpoch.number ?? 0,
  );
}

/** @param reported epoch numbers from peers. They count unless they are implausibly high. */
export function nextEpochNumber(facts: NodeFacts, book: VoteBook, reported: readonly number[]): number {
  const known = highestEpochNumber(facts, book);
  return 1 + Math.max(known, ...reported.filter((number) => isWithinReach(number, known)));
}

/**
 * Collects the epoch numbers that these nodes may have in use. If a primary has ended epoch N, its successor
 * may have opened N + 1.
 */
export function epochNumbersOf(peers: readonly PeerState[]): readonly number[] {
  return peers.flatMap((peer) => [
    (peer.history.current?.number ?? 0) + (peer.isEnded ? 1 : 0),
    ...peer.promises.map(({ epoch }) => epoch.number),
    peer.heard?.epoch.number ?? 0,
    peer.failover?.record?.epoch.number ?? 0,
  ]);
}
