import type { ArchiveOptions } from '../archive/archive-options.ts';
import type { FailoverPolicy } from '../cluster/failover-policy.ts';
import type { NodeState } from '../cluster/node-state.ts';
import type { ReadGate } from '../cluster/read-gate.ts';
import type { Transport } from '../env/network/transport.ts';
import type { ReadDefaultOption } from '../protocol/read-level.ts';
import type { AckSettings } from '../write/ack-policy.ts';
import type { WriteTarget } from './write-target.ts';

/** What the services share: the node's state (see `Component`), with the options and parts that only they need. */
export interface ServiceState extends NodeState {
  readonly node: NodeState['node'] & ServiceOptions;
  /** Returns the options that a reload may change. */
  readonly live: () => AckSettings & {
    readonly forwardTimeoutMs: number;
    readonly readDefault?: ReadDefaultOption;
  };
  /** `current` is undefined while the node has no data. */
  readonly generation: NodeState['generation'] & { readonly current: WriteTarget | undefined };
  readonly readGate: ReadGate;
  readonly policy: Pick<FailoverPolicy, 'status'>;
  /** Forwards requests that carry their client's access token. `environment.transport` would add the node's own. */
  readonly clientTransport: Transport;
}

export interface ServiceOptions {
  readonly replicaWrites: 'forward' | 'redirect' | 'reject';
  /** Where and how this node archives while it is the primary. Without it, the node archives nothing. */
  readonly archive?: ArchiveOptions | undefined;
  /** The memory for the keys and values of one undo or history. Default: `LIMITS.pastBytesMax`. */
  readonly pastBytesMax?: number | undefined;
}
