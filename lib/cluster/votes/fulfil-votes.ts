import type { Engine } from '../../storage/engine.ts';
import type { VoteBook } from './vote-book.ts';

/** Removes the votes for epochs that this node's log has reached or passed. */
export async function fulfilVotes(book: VoteBook, engine: Engine | undefined): Promise<void> {
  const number = engine?.history.current?.number;
  if (number !== undefined) await book.fulfil(number);
}
