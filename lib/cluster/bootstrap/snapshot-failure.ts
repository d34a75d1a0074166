/**
 * Describes why a node gets no snapshot. Nodes without data can follow each other in a cycle. To detect that,
 * each `not-ready` refusal lists the chain of waiting nodes in its field `waitingNodeIds`.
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
