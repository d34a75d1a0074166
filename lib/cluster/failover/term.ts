/**
 * Defines a term: an unbroken run of epochs in which one node was the primary.
 *
 * A former primary may hold operations that the new primary lacks. If they all date from its own term, it
 * wrote them itself. It may then move them to a file for review and rejoin, without an operator's consent.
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

/** Returns the first and last epoch of this node's latest period as the primary, as saved in node.json. */
export function termOf({ reignBeganIn, reignEpochId }: Identity): Term {
  return { firstEpochId: reignBeganIn ?? reignEpochId, lastEpochId: reignEpochId };
}

/**
 * Converts a term (an unbroken run of epochs with this node as the primary) to its fields in node.json.
 * `firstEpochId` may be null for a term of only one epoch.
 */
export function storedTerm({ firstEpochId, lastEpochId }: Term): Partial<Identity> {
  return { reignEpochId: lastEpochId, reignBeganIn: firstEpochId ?? undefined };
}
