/**
 * Receives the upstream's log into a directory of its own, while this node has no consistent table. It only
 * stores the frames. They are applied to the table later.
 */
import type { ShiplogError } from '../../base/errors.ts';
import type { EpochHistory, LogPoint } from '../../protocol/epoch-history.ts';
import type { Batch } from '../../protocol/operation.ts';
import { Wal } from '../../storage/wal/wal.ts';
import type { ClusterOptions } from '../cluster-options.ts';
import { LogReceiver } from '../replication/log-receiver.ts';
import type { StreamRole } from '../membership/replica-role.ts';

export interface StoredStreamOptions {
  readonly node: ClusterOptions;
  readonly nodeId: string;
  readonly clusterId: string;
  readonly upstreamUrl: string;
  /** An empty directory for the log. */
  readonly directory: string;
  /** The stream continues the log from this point. */
  readonly base: LogPoint;
  /** The epochs up to `base`. The last one is enough. */
  readonly history: EpochHistory;
  readonly replicaRole: StreamRole;
  /** Is called after each group of frames is durable. */
  readonly onStored?: (batches: readonly Batch[]) => void;
  /** Is called if the upstream refuses for good to continue from `base`. */
  readonly onRefused: (error: ShiplogError) => void;
  /** Is called if this node can't store the frames. */
  readonly onFailed: (error: unknown) => void;
}

export class StoredStream {
  readonly #wal: Wal;
  readonly #receiver: LogReceiver;

  private constructor(wal: Wal, receiver: LogReceiver) {
    this.#wal = wal;
    this.#receiver = receiver;
  }

  static async begin(options: StoredStreamOptions): Promise<StoredStream> {
    const { node, nodeId, clusterId, upstreamUrl, directory, base, history } = options;
    const { environment, logger, metrics } = node;
    const { disk, clock, random, transport } = environment;
    const wal = await Wal.open({
      disk,
      clock,
      random,
      logger,
      metrics,
      directory,
      clusterId,
      base,
      applied: { ...base, history },
      segmentBytes: node.segmentBytes,
      tailBytesMax: 0,
    });
    const receiver = new LogReceiver({
      transport,
      clock,
      random,
      logger,
      metrics,
      upstreamUrl,
      sink: {
        get end() {
          return wal.end;
        },
        get history() {
          return wal.history;
        },
        visibleLsn: 0,
        isReady: false,
        readCount: 0,
        isAwaited: false,
        commit: async (sources) => {
          const batches = await wal.append(sources);
          options.onStored?.(batches);
        },
      },
      clusterId,
      nodeId,
      nodeName: node.name,
      advertiseUrl: node.advertiseUrl,
      onMembers: () => {},
      replicaRole: options.replicaRole,
      onRefused: options.onRefused,
      onFailed: options.onFailed,
    });
    receiver.start();
    return new StoredStream(wal, receiver);
  }

  async end(): Promise<void> {
    await this.#receiver.stop();
    await this.#wal.close();
  }
}
