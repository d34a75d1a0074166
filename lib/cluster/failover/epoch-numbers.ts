/** Chooses epoch numbers so that a new epoch supersedes every epoch that may have been opened. */
import { isWithinReach } from '../../protocol/epoch-history.ts';
import type { NodeFacts } from './node-facts.ts';
import type { VoteBook } from './vote-book.ts';

/**
 * Returns the highest epoch number that this node has opened, seen or voted for. If the log ends with a
 * handover (an epoch-end record), the successor's epoch counts too, because the successor may have opened it.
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
 * Returns the number for a new epoch, which exceeds all numbers that this node knows or that peers
 * reported. Implausibly high numbers from peers are ignored.
 */
export function nextEpochNumber(facts: NodeFacts, book: VoteBook, reported: readonly number[]): number {
  const known = highestEpochNumber(facts, book);
  return 1 + Math.max(known, ...reported.filter((number) => isWithinReach(number, known)));
}
