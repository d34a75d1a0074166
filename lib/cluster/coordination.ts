import type { RoleChanges } from './role-changes.ts';
import type { PromotionCoordinator } from './promotion/promotion-coordinator.ts';

/** The layer of a node's shared state (see `Component`) that deals with the other nodes. */
export interface Coordination extends RoleChanges {
  /** Polls the peers, and lets one change of role run at a time. */
  readonly coordinator: PromotionCoordinator;
}
