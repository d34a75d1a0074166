import type { Environment } from '../env/environment.ts';
import type { Logger } from '../env/observe/logger.ts';
import type { Clock } from '../env/time/clock.ts';
import type { DataDirectory } from '../storage/directory/data-directory.ts';
import type { ClusterTime } from '../storage/table/expiry/cluster-time.ts';
import type { ClusterOptions } from './cluster-options.ts';
import type { FullDiskPolicy } from './full-disk-policy.ts';
import type { MemberList } from './membership/member-list.ts';
import type { ReplicaRole } from './membership/replica-role.ts';
import type { Role } from './role.ts';
import type { VoteBook } from './votes/vote-book.ts';

/** The first layer of a node's shared state (see `Component`): what the node has before it opens any data. */
export interface NodeBase {
  /** The options that never change at run time. */
  readonly node: ClusterOptions;
  /** Short for `node.environment`. */
  readonly environment: Environment;
  /** Short for `node.environment.clock`. */
  readonly clock: Clock;
  /** Short for `node.logger`. */
  readonly logger: Logger;
  /** The locked data directory, with the node's identity. */
  readonly directory: DataDirectory;
  /** The saved list of the cluster's members. */
  readonly members: MemberList;
  /** This node's votes, and the last position that the primary has announced. */
  readonly book: VoteBook;
  /** The state of the node, such as `primary` or `fenced`. */
  readonly role: Role;
  /** Says whether this node, as a replica, is a member or a read replica. */
  readonly replicaRole: ReplicaRole;
  /** Skips or retries a save of the node's own files on a full disk. */
  readonly fullDisk: FullDiskPolicy;
  /** The cluster's time, by which keys expire. */
  readonly time: ClusterTime;
  /** Returns true if this node's configuration uses `ack=step`. */
  readonly keepsStep: () => boolean;
}
