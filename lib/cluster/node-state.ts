import type { Acknowledgements } from '../write/acknowledgements.ts';
import type { CurrentGeneration } from './current-generation.ts';
import type { NodeBase } from './node-base.ts';
import type { LeasedReads } from './read-leases/leased-reads.ts';
import type { EarlyMark } from './replication/early-mark.ts';
import type { UpstreamAddress } from './replication/upstream-address.ts';
import type { UpstreamLink } from './replication/upstream-link.ts';

/** The layer of a node's shared state (see `Component`) that adds the open data, and replication. */
export interface NodeState extends NodeBase {
  /** The open table and log, and their followers. */
  readonly generation: CurrentGeneration;
  /** Holds the writes that wait for confirmations from replicas. */
  readonly acknowledgements: Acknowledgements;
  /** Says whether a replica may have a group of writes that this primary has not synced. */
  readonly earlyMark: EarlyMark;
  /** The stream over which a replica receives the log. */
  readonly upstream: UpstreamLink;
  /** The URL of the node that a replica follows. */
  readonly upstreamAddress: UpstreamAddress;
  /** Says whether this node's reads see every synchronous write. */
  readonly step: LeasedReads;
}
