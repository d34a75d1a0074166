import type { Arbiter } from '../arbiter/arbiter.ts';
import type { Environment } from '../env/environment.ts';
import type { Logger } from '../env/observe/logger.ts';
import type { Metrics } from '../env/observe/metrics.ts';
import type { StoreProvider } from '../storage/store-provider.ts';

/**
 * The node options that are needed for replication, failover and bootstrap. They never change at run time.
 */
export interface ClusterOptions {
  readonly environment: Environment;
  readonly logger: Logger;
  readonly metrics: Metrics;
  readonly stores: StoreProvider;
  readonly name: string;
  readonly version: string;
  /** Other nodes reach this node at this URL. */
  readonly advertiseUrl: string;
  /** True if the operator has said that a node without data founds a cluster. */
  readonly isNewCluster: boolean;
  /** A replica, or a node without data, follows the node at this URL. */
  readonly follow: string | undefined;
  readonly peers: readonly string[];
  /** The one of `peers` that may found the cluster. If it is set, a node without data waits for a cluster. */
  readonly firstPrimary?: string | undefined;
  /** The node calls this once, when it begins to wait for its cluster. */
  readonly onWaitForCluster?: (() => void) | undefined;
  readonly segmentBytes: number;
  /** If true, this node writes no renewals, but logs a key's value with each change of its TTL. */
  readonly logTouchedValues?: boolean | undefined;
  /**
   * The outside store that decides which node is the primary. It turns automatic failover on. The node
   * verifies the arbiter before it uses it. The code that created the arbiter closes it.
   */
  readonly arbiter?: Arbiter | undefined;
  /** A replica takes over after the primary has been silent for this long. `LIMITS` has the default. */
  readonly failoverAfterMs?: number | undefined;
  /** Among holders with equal logs, the highest takes over, and 0 never does. `LIMITS` has the default. */
  readonly failoverPriority?: number | undefined;
  /** A restarted primary waits this long for another holder and for the archive. `LIMITS` has the default. */
  readonly restartGraceMs?: number | undefined;
  /** If false, this node neither sends nor accepts a group that the primary is still syncing. */
  readonly streamEarly?: boolean | undefined;
  /** Declares the role of this replica. If undefined, the node keeps the one that it has stored. */
  readonly readReplica?: boolean | undefined;
  /** If true, this node never becomes the primary by an automatic failover. Embedded replicas set it. */
  readonly neverTakesOver?: boolean | undefined;
}
