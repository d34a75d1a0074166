/** The instruments that the rest of the program sees. prom-client stands behind them. */
export interface Counter {
  increment(count?: number): void;
}

export interface ReadableCounter extends Counter {
  readonly total: number;
}

export interface Histogram {
  observe(value: number): void;
}

/** A histogram that takes a value `count` times at once. */
export interface BulkHistogram extends Histogram {
  observe(value: number, count?: number): void;
}

export interface Metrics {
  /** Put and delete operations that became durable here, on either role. */
  readonly operationsCommitted: ReadableCounter;
  readonly readsServed: ReadableCounter;
  readonly keysExpired: Counter;
  readonly rowsEvicted: Counter;
  /** Makes the histogram of one kind of data call: from its start until its answer is ready. */
  callSeconds(call: string): BulkHistogram;
  /** Writes answered 503 because a bound was reached. */
  readonly writesRefused: Counter;
  readonly batchOperations: Histogram;
  readonly groupBytes: Histogram;
  /** One write and its sync, in seconds. */
  readonly syncSeconds: Histogram;
  /** One store transaction, in seconds. */
  readonly applySeconds: Histogram;
  readonly checkpointSeconds: Histogram;
  readonly streamBytesSent: Counter;
  readonly streamBytesReceived: Counter;
  readonly streamReconnects: Counter;
  readonly snapshotsServed: Counter;
  /** Names the function that is asked for all gauges whenever the metrics are read. */
  readGaugesFrom(read: () => NodeGauges): void;
  /** Names the function that is asked for the counts of HTTP requests whenever the metrics are read. */
  readRequestsFrom(read: () => RequestCounts): void;
  /**
   * Names the function that is asked when the certificate of this process ends; undefined where it has none.
   */
  readCertificateExpiryFrom(read: () => Date | undefined): void;
  /** The whole registry in Prometheus' text format. */
  text(): Promise<string>;
  readonly contentType: string;
}

/** Since the start. */
export interface RequestCounts {
  /** Answered in front of Koa. */
  readonly fastRequests: number;
  readonly koaRequests: number;
  /** How often a connection left the fast path for Koa, by reason: a bounded set. */
  readonly handOvers: ReadonlyMap<string, number>;
  /**
   * Closed as soon as they were open: too many, all together or of one address, or no file descriptors for
   * them.
   */
  readonly refusedConnections: number;
}

export interface NodeGauges {
  readonly isPrimary: boolean;
  readonly epochNumber: number;
  readonly appendedLsn: number;
  readonly durableLsn: number;
  readonly visibleLsn: number;
  readonly appliedLsn: number;
  readonly checkpointedLsn: number;
  readonly queueOperations: number;
  readonly queueBytes: number;
  readonly unappliedBytes: number;
  readonly logBytes: number;
  readonly segmentCount: number;
  /** Null until they are counted. */
  readonly keyCount: number | null;
  readonly tableBytes: number;
  readonly salvageFileCount: number;
  /** By table and log. */
  readonly diskUsedBytes: number;
  /** Null where the disk has not said. */
  readonly diskFreeBytes: number | null;
  readonly requestBodyBytes: number;
  /** Null while nothing could be checked. */
  readonly isTableSound: boolean | null;
  /** Null where no node ever is. */
  readonly isInStep: boolean | null;
  /** On a replica: behind the primary, as its last heartbeat told. */
  readonly upstreamLagOperations: number | null;
  readonly upstreamLagSeconds: number | null;
  /** Labels are node names: a bounded set. */
  readonly followers: readonly FollowerGauges[];
}

export interface FollowerGauges {
  readonly name: string;
  readonly connected: boolean;
  /** Null of one that has not been heard of yet. */
  readonly lagOperations: number | null;
  readonly lagBytes: number | null;
  readonly lagSeconds: number | null;
  readonly isTableSound: boolean | null;
}
