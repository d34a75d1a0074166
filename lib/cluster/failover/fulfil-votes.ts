import type { Engine } from '../../storage/engine.ts';
import type { VoteBook } from './vote-book.ts';

/** Removes the votes that no longer bind this node because its log has reached their epoch or a later one. */
export async function fulfilVotes(book: VoteBook, engine: Engine | undefined): Promise<void> {
  const number = engine?.history.current?.number;
  if (number !== undefined) await book.fulfil(number);
}
