/**
 * A term is an unbroken run of epochs in which one node was the primary. The node wrote all operations of its
 * term itself, so it may set them aside without asking an operator.
 */
import type { Identity } from '../../storage/directory/data-directory.ts';

/** Both ids are null if the node has never been the primary. */
export interface Term {
  readonly firstEpochId: string | null;
  readonly lastEpochId: string | null;
}

/** Returns the node's latest term. The file node.json stores it under other field names. */
export function termOf({ reignBeganIn, reignEpochId }: Identity): Term {
  return { firstEpochId: reignBeganIn ?? reignEpochId, lastEpochId: reignEpochId };
}

/** Returns the fields of node.json for a term. A null `firstEpochId` means that the term has one epoch. */
export function storedTerm({ firstEpochId, lastEpochId }: Term): Partial<Identity> {
  return { reignEpochId: lastEpochId, reignBeganIn: firstEpochId ?? undefined };
}
