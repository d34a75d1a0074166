/**
 * Why a node gets no snapshot. Nodes without data can follow each other in a circle. To detect that, each
 * `not-ready` refusal lists the nodes that wait in a row, in the member `waitingNodeIds`.
 */
import { isShiplogError } from '../../base/errors.ts';
import { isId } from '../../base/id.ts';
import { LIMITS } from '../../base/limits.ts';

export interface SnapshotTrouble {
  readonly reason: string;
  /** Lists the upstream and the nodes behind it, as far as they wait for a snapshot, too. */
  readonly waitingNodeIds: readonly string[];
}

/** @param cause the upstream's refusal, if that is the reason. */
export function snapshotTroubleOf(reason: string, cause: unknown): SnapshotTrouble {
  const ids = isShiplogError(cause, 'not-ready') ? cause.extra['waitingNodeIds'] : undefined;
  const waitingNodeIds = Array.isArray(ids) ? ids.filter(isId).slice(0, LIMITS.membersMax) : [];
  return { reason, waitingNodeIds };
}
