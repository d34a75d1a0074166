import type { restoreTable } from '../archive/restore/restore-archive.ts';
import type { RestoreOrder } from '../archive/restore/restore-order.ts';
import type { CheckSource } from '../protocol/check-document.ts';
import type { ClusterOptions } from '../cluster/cluster-options.ts';
import type { MemoryScale } from '../env/memory-limit.ts';
import type { ExtensionHost, NodeExtension } from './extension.ts';
import type { LiveNodeOptions } from './live-options.ts';
import type { ServiceOptions } from '../services/service-state.ts';

export interface NodeOptions extends ClusterOptions, ServiceOptions {
  readonly dataDirectory: string;
  /** Limits the memory for recently read rows; 0 disables the cache. */
  readonly cacheBytes: number;
  /** Default: 1. */
  readonly memoryScale?: MemoryScale | undefined;
  readonly checkpointOperations: number;
  readonly checkpointIntervalMs: number;
  /**
   * The pause between two scrubs. A scrub checks the log and the table for damage in the background. With 0,
   * the node runs no scrubs and keeps no running checksum of the table.
   */
  readonly scrubIntervalMs: number;
  readonly retention: {
    readonly bytesMin: number;
    readonly msMin: number;
    readonly bytesMax: number;
    readonly msMax: number;
  };
  /** What to restore instead of founding an empty cluster, and the function that writes a table for `stores`. */
  readonly restore?: { readonly order: RestoreOrder; readonly restoreTable: typeof restoreTable } | undefined;
  /** Returns the memory that request bodies currently use. The HTTP server supplies it for the metrics. */
  readonly requestBodyBytes?: () => number;
  /**
   * Returns the current access tokens that this node presents to its peers. This function is absent if the
   * peers require no token.
   */
  readonly peerTokens?: () => readonly string[];
  /** If true, the node tries its disk every few seconds, and has the checks `disk-space` and `disk-speed`. */
  readonly triesDisk?: boolean;
  /** The checks of the components around the node, such as its certificates. */
  readonly checkSources?: readonly CheckSource[];
  readonly createExtension?: ((host: ExtensionHost) => NodeExtension) | undefined;
  readonly live: LiveNodeOptions;
}
