/**
 * Decides a response's `Shiplog-Step` header, which warns that the data may be stale or that a failover may
 * lose the write. The header is decided at the moment when the response is sent. A node is "in step" if its
 * reads show every acknowledged write.
 */
import type { StepDoubt } from '../../protocol/status-document.ts';
import type { StepReadsApi } from '../../cluster/step/step-reads-api.ts';

/** The facts about a request that its `Shiplog-Step` header depends on. */
export interface StampedRequest {
  readonly isRead: boolean;
  /**
   * True if the read asked for `read=step`, and a check after the read confirmed that this node still showed
   * every acknowledged write.
   */
  isVerified: boolean;
  /**
   * Why this node may have lacked acknowledged writes when it last read or wrote for this request. Undefined
   * if there was no such doubt. The response reports it even if the node has caught up since.
   */
  earlierDoubt: StepDoubt | undefined;
}

/** Returns the value of `Shiplog-Step` for an answer that leaves now, or undefined for no header. */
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
