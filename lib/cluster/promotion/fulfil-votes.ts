import type { Engine } from '../../storage/engine.ts';
import type { VoteBook } from './vote-book.ts';

/**
 * Removes the votes that are out of date. A vote is out of date once this node's log has reached the epoch
 * that was voted for, or a later epoch.
 */
export async function fulfilVotes(book: VoteBook, engine: Engine | undefined): Promise<void> {
  const number = engine?.history.current?.number;
  if (number !== undefined) await book.fulfil(number);
}
