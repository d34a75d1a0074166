/**
 * Decides the `Shiplog-Step` header, just before a response is sent. A node is "in step" if its reads show
 * every acknowledged write. The header warns that the node may not be in step:
 *
 * - For a read, the data may be stale.
 * - For a write, a failover may lose it.
 */
import type { StepDoubt } from '../../protocol/status-document.ts';
import type { LeasedReadsApi } from '../../cluster/read-leases/leased-reads-api.ts';

/** The facts about a request that its `Shiplog-Step` header depends on. */
export interface StampedRequest {
  readonly isRead: boolean;
  /**
   * True if the client demanded up-to-date data (`read=step`), and this node confirmed after the read that it
   * has every acknowledged write. The response then needs no warning of stale data.
   */
  isVerified: boolean;
  /**
   * The reason (such as replica lag) why this node may have lacked acknowledged writes when it executed the
   * request. If there is a reason, the response warns the client even if the node has caught up since.
   */
  earlierDoubt: StepDoubt | undefined;
}

/** Returns the value of the `Shiplog-Step` header, or undefined to omit it. Call this just before sending. */
export function stepStamp(request: StampedRequest, step: LeasedReadsApi): StepDoubt | undefined {
  if (request.isVerified) return undefined;
  const doubt = request.earlierDoubt ?? step.doubt;
  // Do not warn of replica lag (`behind`) in the response to a write. The primary executes the write, so this
  // replica's lag does not affect it.
  return doubt === 'behind' && !request.isRead ? undefined : doubt;
}

/**
 * If this node may be missing acknowledged writes right now, saves the reason in the request. Call this at
 * the moment when the request reads or writes its data.
 */
export function noteDoubt(request: StampedRequest, step: LeasedReadsApi): void {
  request.earlierDoubt = step.doubt;
}
