/**
 * Decides the `Shiplog-Step` header, just before a response is sent. A node is "in step" if its reads show
 * every acknowledged write. The header warns that the node may not be in step:
 *
 * - For a read, the data may be stale.
 * - For a write, a failover may lose it.
 */
import type { StepDoubt } from '../../protocol/status-document.ts';
import type { StepReadsApi } from '../../cluster/step/step-reads-api.ts';

/** The facts about a request that its `Shiplog-Step` header depends on. */
export interface StampedRequest {
  readonly isRead: boolean;
  /**
   * True for a `read=step` read that passed its final check: after reading the data, this node confirmed that
   * it was not missing any acknowledged write.
   */
  isVerified: boolean;
  /**
   * Why this node may have been missing acknowledged writes when it executed the request, or undefined. The
   * response warns of this even if the node has caught up since.
   */
  earlierDoubt: StepDoubt | undefined;
}

/** Returns the value of the `Shiplog-Step` header, or undefined to omit it. Call this just before sending. */
export function stepStamp(request: StampedRequest, step: StepReadsApi): StepDoubt | undefined {
  if (request.isVerified) return undefined;
  const doubt = request.earlierDoubt ?? step.doubt;
  // The response to a write omits the warning `behind` (this replica lags). The primary executes the write,
  // so the lag of the replica that forwards it does not matter.
  return doubt === 'behind' && !request.isRead ? undefined : doubt;
}

/**
 * Records in the request whether, and why, this node may lack acknowledged writes right now. Call it at the
 * moment when the node reads or writes for the request.
 */
export function noteDoubt(request: StampedRequest, step: StepReadsApi): void {
  request.earlierDoubt = step.doubt;
}
