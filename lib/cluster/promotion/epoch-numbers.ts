/**
 * Chooses the number of a new epoch. The number must be higher than that of every earlier epoch.
 *
 * This includes epochs that were only planned. Another node may have opened such an epoch without this node's
 * knowledge.
 */
import { isWithinReach } from '../../protocol/epoch-history.ts';
import type { NodeFacts } from './node-facts.ts';
import type { PeerState } from './peer-state.ts';
import type { VoteBook } from './vote-book.ts';

/**
 * Returns the highest epoch number that this node has opened, seen or voted for.
 *
 * If the log ends with a handover, its last log record names the epoch that the next primary is to open. That
 * epoch counts too, because it may be open by now.
 */
export function highestEpochNumber(facts: NodeFacts, book: VoteBook): number {
  return Math.max(
    facts.peerState().history.current?.number ?? 0,
    ...book.votes.map(({ epoch }) => epoch.number),
    book.numberMax,
    facts.ended?.nextEpoch.number ?? 0,
  );
}

/**
 * Returns the number for a new epoch: one more than the highest number known.
 * @param reported epoch numbers from peers. They count too, unless they are implausibly high.
 */
export function nextEpochNumber(facts: NodeFacts, book: VoteBook, reported: readonly number[]): number {
  const known = highestEpochNumber(facts, book);
  return 1 + Math.max(known, ...reported.filter((number) => isWithinReach(number, known)));
}

/**
 * Collects the epoch numbers that the given nodes may have in use. If a primary ended epoch N to hand over,
 * N + 1 counts too: its successor may have opened that epoch and be unreachable now.
 */
export function epochNumbersOf(peers: readonly PeerState[]): readonly number[] {
  return peers.flatMap((peer) => [
    (peer.history.current?.number ?? 0) + (peer.isEnded ? 1 : 0),
    ...peer.promises.map(({ epoch }) => epoch.number),
    peer.heard?.epoch.number ?? 0,
    peer.failover?.record?.epoch.number ?? 0,
  ]);
}
