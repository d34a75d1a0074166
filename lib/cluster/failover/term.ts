/**
 * A term is an unbroken run of epochs in which one node was the primary.
 *
 * Terms matter when a former primary rejoins with operations that the new primary lacks. If they are all from
 * its own term, it wrote them itself. It may then move them to a salvage file without asking an operator.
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
 * Converts a term (an unbroken run of epochs with this node as the primary) to its fields in node.json.
 * `firstEpochId` may be null for a term of only one epoch.
 */
export function storedTerm({ firstEpochId, lastEpochId }: Term): Partial<Identity> {
  return { reignEpochId: lastEpochId, reignBeganIn: firstEpochId ?? undefined };
}
