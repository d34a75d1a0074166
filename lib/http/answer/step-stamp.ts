/**
 * Decides a response's `Shiplog-Step` header, which warns that the data may be stale or that a failover may
 * lose the write. Every response to a data call is stamped by this rule at the moment it is sent.
 */
import type { StepDoubt } from '../../protocol/status-document.ts';
import type { StepReadsApi } from '../../cluster/step/step-reads-api.ts';

/** What the stamp depends on, apart from the node's present state. */
export interface StampedRequest {
  readonly isRead: boolean;
  /** The read asked for `read=step`, and the node was still in step after it had read. */
  isVerified: boolean;
  /**
   * Why the node was not in step when it last read or wrote for this request, if so. It may have recovered
   * since.
   */
  earlierDoubt: StepDoubt | undefined;
}

/** Returns the value of `Shiplog-Step` for an answer that leaves now, or undefined for no header. */
export function stepStamp(request: StampedRequest, step: StepReadsApi): StepDoubt | undefined {
  if (request.isVerified) return undefined;
  const doubt = request.earlierDoubt ?? step.doubt;
  // The primary decides a write, so it does not matter that the replica which forwards it is behind.
  return doubt === 'behind' && !request.isRead ? undefined : doubt;
}

/** Records whether the node is in step at the moment it reads or writes for the request. */
export function noteDoubt(request: StampedRequest, step: StepReadsApi): void {
  request.earlierDoubt = step.doubt;
}
