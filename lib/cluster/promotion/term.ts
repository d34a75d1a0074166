/**
 * Defines a term: an unbroken run of epochs in which one node was the primary.
 *
 * A former primary may hold operations that the new primary lacks. If all those operations date from the
 * former primary's term, that node wrote them itself. The node then needs no operator's consent to rejoin. It
 * first moves the operations to a file for review.
 */
import type { Identity } from '../../storage/directory/identity.ts';

/**
 * The first and last epoch of a node's time as the primary. Both ids are null if it has never been the
 * primary.
 */
export interface Term {
  readonly firstEpochId: string | null;
  readonly lastEpochId: string | null;
}

/** Returns the first and last epoch of this node's latest period as the primary, as saved in node.json. */
export function termOf({ reignBeganIn, reignEpochId }: Identity): Term {
  return { firstEpochId: reignBeganIn ?? reignEpochId, lastEpochId: reignEpochId };
}
