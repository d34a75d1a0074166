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
  /** Other nodes reach this node at this URL. */
  readonly advertiseUrl: string;
  /** A replica, or a node without data, follows the node at this URL. */
  readonly follow: string | undefined;
  readonly peers: readonly string[];
  readonly segmentBytes: number;
}
