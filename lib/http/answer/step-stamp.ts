/**
 * Decides the `Shiplog-Step` header, just before a response is sent. It warns that the node may not be in step: a
 * read may be stale, and a failover may lose a write.
 */
import type { StepDoubt } from '../../protocol/status-document.ts';
import type { LeasedReads } from '../../cluster/read-leases/leased-reads.ts';

/** The facts about a request that its `Shiplog-Step` header depends on. */
export interface StampedRequest {
  readonly isRead: boolean;
  /** True if the node has made sure that the read is current. The response then needs no warning. */
  isVerified: boolean;
  /** The node's doubt when it executed the request. It causes a warning even if it has ended since. */
  earlierDoubt: StepDoubt | undefined;
}

/** Returns the value of the `Shiplog-Step` header, or undefined to omit it. Call this just before sending. */
export function stepStamp(request: StampedRequest, step: LeasedReads): StepDoubt | undefined {
  if (request.isVerified) return undefined;
  const doubt = request.earlierDoubt ?? step.doubt;
  // The primary executes a write, so this replica's lag does not affect it.
  return doubt === 'behind' && !request.isRead ? undefined : doubt;
}

/** Saves the node's doubt in the request. Call this at the moment of the read or write. */
export function noteDoubt(request: StampedRequest, step: LeasedReads): void {
  request.earlierDoubt = step.doubt;
}

/** Fixes the warning for a read. A doubt that arises later does not concern its data. */
export function settleDoubt(request: StampedRequest, doubt: StepDoubt | undefined): void {
  request.earlierDoubt = doubt;
  request.isVerified = doubt === undefined;
}
