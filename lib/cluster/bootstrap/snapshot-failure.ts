/**
 * Describes why a node cannot download a snapshot.
 *
 * One possible cause is a cycle: nodes without data wait for each other's snapshots. To reveal that, a node
 * that refuses with `not-ready` lists the waiting nodes in the error's field `waitingNodeIds`.
 */
import { isShiplogError } from '../../base/errors.ts';
import { isId } from '../../base/id.ts';
import { LIMITS } from '../../base/limits.ts';

export interface SnapshotFailure {
  readonly reason: string;
  /** The chain of upstreams, nearest first, that are also waiting for a snapshot. */
  readonly waitingNodeIds: readonly string[];
}

/** @param cause is the upstream's refusal, if the download failed with one. */
export function snapshotFailureOf(reason: string, cause: unknown): SnapshotFailure {
  const ids = isShiplogError(cause, 'not-ready') ? cause.extra['waitingNodeIds'] : undefined;
  const waitingNodeIds = Array.isArray(ids) ? ids.filter(isId).slice(0, LIMITS.membersMax) : [];
  return { reason, waitingNodeIds };
}
