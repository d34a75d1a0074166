import type { Broadcast } from '../../base/async/broadcast.ts';
import type { AssertRule } from '../takeover-rules.ts';

/**
 * Tells `LeaseGranter` what automatic failover demands of the primary. The holders here are all replicas that the
 * leader record may name.
 */
export interface HolderFence {
  /** The ids of the holders, or null if no leader record binds this node. */
  readonly ids: readonly string[] | null;
  /** True if the primary must send no sign of life, so that a holder takes over. */
  readonly isMuted: boolean;
  /** True if the primary can't remove a holder at the moment, because the arbiter is unavailable. */
  readonly isFixed: boolean;
  /** `LeaseGranter` fires this when a lease or a grace has ended, or a replica has given its lease up. */
  readonly leaseEnds: Broadcast;
  readonly assertRule: AssertRule;
}
