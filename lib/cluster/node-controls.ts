import type { FailoverPolicy } from './failover-policy.ts';
import type { Fencing } from './following/fencing.ts';
import type { NodeIdChange } from './node-id-change.ts';
import type { NodeState } from './node-state.ts';
import type { NodeFacts } from './peers/node-facts.ts';
import type { ReplacementApi } from './peers/replacement-api.ts';

/** The layer of a node's shared state (see `Component`) with which failover looks at the node, and acts on it. */
export interface NodeControls extends NodeState {
  /** A read-only view of this node, including the state that it reports to its peers. */
  readonly facts: NodeFacts;
  /** Takes the node out of service. */
  readonly fencing: Fencing;
  /** Gives a copied node an id of its own. */
  readonly idChange: NodeIdChange;
  /** Gives up data that differs from the primary's. */
  readonly replacement: ReplacementApi;
  /** Removes a node that will never return from the member list and from the primary's followers. */
  readonly dropMember: (nodeId: string) => Promise<void>;
  /** The policy is created last, so no constructor may call this. */
  readonly getPolicy: () => FailoverPolicy;
}
