/**
 * Describes why a node cannot download a snapshot.
 *
 * One possible cause is that nodes without data wait for each other's snapshots, in a cycle. So when a node
 * refuses a download with `not-ready`, its error lists the nodes that are waiting (`waitingNodeIds`). A cycle
 * can be recognized from that list.
 */
import { isShiplogError } from '../../base/errors.ts';
import { isId } from '../../base/id.ts';
import { LIMITS } from '../../base/limits.ts';

export interface SnapshotFailure {
  readonly reason: string;
  /** The ids of the nodes that are also waiting for a snapshot: the upstream, its upstream, and so on. */
  readonly waitingNodeIds: readonly string[];
}

/**
 * Describes a failed snapshot download.
 * @param cause the error that made it fail, such as an error response from the upstream.
 */
export function snapshotFailureOf(reason: string, cause: unknown): SnapshotFailure {
  const ids = isShiplogError(cause, 'not-ready') ? cause.extra['waitingNodeIds'] : undefined;
  const waitingNodeIds = Array.isArray(ids) ? ids.filter(isId).slice(0, LIMITS.membersMax) : [];
  return { reason, waitingNodeIds };
}
