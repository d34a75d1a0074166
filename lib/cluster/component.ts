/**
 * A long-lived part of a node. All parts share the node's state, which `node/assemble-cluster` builds in layers.
 * Each layer extends the one before it:
 *
 *   NodeBase        the options, the node's own files, and its role
 *   NodeState       the open data, and replication
 *   NodeControls    the node's view of itself, and the means to fence it or to replace its data
 *   RoleChanges     the steps that make it a replica or the primary
 *   Coordination    the coordinator, which acts on the other nodes' states
 *   FailoverState   what the parts of automatic failover share (`auto-failover/failover-state`)
 *
 * A part takes a layer before the one that holds it, so it can reach only the parts that were created before it.
 */
export abstract class Component<Layer> {
  protected readonly shared: Layer;

  constructor(shared: Layer) {
    this.shared = shared;
  }
}
