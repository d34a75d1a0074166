/**
 * A term is an unbroken run of epochs in which one node was the primary.
 *
 * If all the operations that the new primary lacks date from a node's own term, that node wrote them itself.
 * It then moves them to a salvage file, and rejoins without an operator's consent.
 */
import type { Identity } from '../../storage/directory/identity.ts';

/** Both ids are null if the node has never been the primary. */
export interface Term {
  readonly firstEpochId: string | null;
  readonly lastEpochId: string | null;
}

/** Returns this node's latest term. */
export function termOf({ reignBeganIn, reignEpochId }: Identity): Term {
  return { firstEpochId: reignBeganIn ?? reignEpochId, lastEpochId: reignEpochId };
}
