/**
 * Describes why a node cannot download a snapshot. One possible cause is that nodes without data follow each
 * other in a cycle. To reveal such a cycle, a node that refuses a snapshot with `not-ready` lists the nodes
 * that are waiting for one in the error's field `waitingNodeIds`.
 */
import { isShiplogError } from '../../base/errors.ts';
import { isId } from '../../base/id.ts';
import { LIMITS } from '../../base/limits.ts';

export interface SnapshotFailure {
  readonly reason: string;
  /** Lists the upstream, its upstream and so on, as long as these nodes also wait for a snapshot. */
  readonly waitingNodeIds: readonly string[];
}

/** @param cause is the upstream's refusal, if the download failed with one. */
export function snapshotFailureOf(reason: string, cause: unknown): SnapshotFailure {
  const ids = isShiplogError(cause, 'not-ready') ? cause.extra['waitingNodeIds'] : undefined;
  const waitingNodeIds = Array.isArray(ids) ? ids.filter(isId).slice(0, LIMITS.membersMax) : [];
  return { reason, waitingNodeIds };
}
