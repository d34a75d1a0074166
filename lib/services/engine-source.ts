import type { RoleState } from '../cluster/role-machine.ts';
import type { Engine } from '../storage/engine.ts';

/** Gives access to the node's storage engine. The node opens a new engine whenever it replaces its data. */
export interface EngineSource {
  readonly state: () => RoleState;
  /** Returns the open engine, or undefined while the node has no data. */
  readonly engine: () => Engine | undefined;
  /**
   * Returns the open engine if the node may serve reads from it.
   * @throws ShiplogError `not-ready` otherwise.
   */
  readonly readableEngine: () => Engine;
}
