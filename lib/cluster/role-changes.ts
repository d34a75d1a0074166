import type { EpochChanges } from './epochs/epoch-changes.ts';
import type { Following } from './following/following.ts';
import type { NodeControls } from './node-controls.ts';

/** The layer of a node's shared state (see `Component`) that carries out a change of role. */
export interface RoleChanges extends NodeControls {
  /** Makes this node a replica of another, and pauses or resumes replication. */
  readonly following: Following;
  /** Ends this node's epoch, or opens one with this node as the primary. */
  readonly epochs: EpochChanges;
}
