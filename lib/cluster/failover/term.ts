/**
 * A term is an unbroken run of epochs in which one node was the primary. The node wrote all operations of its
 * term itself. If a later primary lacks some of them, the node may therefore move them to a salvage file
 * without asking an operator.
 */
import type { Identity } from '../../storage/directory/data-directory.ts';

/**
 * The first and last epoch of a node's time as the primary. Both ids are null if it has never been the
 * primary.
 */
export interface Term {
  readonly firstEpochId: string | null;
  readonly lastEpochId: string | null;
}

/** Reads the node's latest term (its unbroken run of epochs as the primary) from the fields of node.json. */
export function termOf({ reignBeganIn, reignEpochId }: Identity): Term {
  return { firstEpochId: reignBeganIn ?? reignEpochId, lastEpochId: reignEpochId };
}

/**
 * Converts a term to the fields that store it in node.json. A term is an unbroken run of epochs in which this
 * node was the primary. If the term has only one epoch, `firstEpochId` may be null.
 */
export function storedTerm({ firstEpochId, lastEpochId }: Term): Partial<Identity> {
  return { reignEpochId: lastEpochId, reignBeganIn: firstEpochId ?? undefined };
}
