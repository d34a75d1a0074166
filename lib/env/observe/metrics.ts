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
  /** Counts writes that were refused with 503 because a limit was reached. */
  readonly writesRefused: Counter;
  readonly batchOperations: Histogram;
  readonly groupBytes: Histogram;
  /** The duration of one log write and its sync, in seconds. */
  readonly syncSeconds: Histogram;
  /** The duration of one store transaction, in seconds. */
  readonly applySeconds: Histogram;
  readonly checkpointSeconds: Histogram;
  readonly streamBytesSent: Counter;
  readonly streamBytesReceived: Counter;
  readonly streamReconnects: Counter;
  readonly snapshotsServed: Counter;
  /** Sets the function that supplies the gauges on each scrape. */
  readGaugesFrom(read: () => NodeGauges): void;
  /** Sets the function that supplies the HTTP request counts on each scrape. */
  readRequestsFrom(read: () => RequestCounts): void;
  /** Sets the function that supplies the expiry of this process's certificate, or undefined without one. */
  readCertificateExpiryFrom(read: () => Date | undefined): void;
  /** The whole registry in Prometheus' text format. */
  text(): Promise<string>;
  readonly contentType: string;
}

/** The counts of HTTP requests and connections since the node's start. */
export interface RequestCounts {
  /** The requests that the fast path has served without Koa. */
  readonly fastRequests: number;
  readonly koaRequests: number;
  /** How often a connection left the fast path for Koa, by reason: a bounded set. */
  readonly handOvers: ReadonlyMap<string, number>;
  /** The connections closed at once because of a connection limit or a lack of file descriptors. */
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
  /** The number of keys, or null until they have been counted. */
  readonly keyCount: number | null;
  readonly tableBytes: number;
  readonly salvageFileCount: number;
  /** The bytes that the table and the log use. */
  readonly diskUsedBytes: number;
  /** The free disk space, or null if it could not be measured. */
  readonly diskFreeBytes: number | null;
  readonly requestBodyBytes: number;
  /** Whether the table is sound, or null until a check has finished. */
  readonly isTableSound: boolean | null;
  /** Whether this node is in step, or null if being in step does not apply to it. */
  readonly isInStep: boolean | null;
  /** How far a replica is behind the position in the primary's last heartbeat. */
  readonly upstreamLagOperations: number | null;
  readonly upstreamLagSeconds: number | null;
  /** The gauges of each follower. They are labelled by node name, so the number of series is bounded. */
  readonly followers: readonly FollowerGauges[];
}

export interface FollowerGauges {
  readonly name: string;
  readonly connected: boolean;
  /** The follower's lag, or null until the follower has reported its position. */
  readonly lagOperations: number | null;
  readonly lagBytes: number | null;
  readonly lagSeconds: number | null;
  readonly isTableSound: boolean | null;
}
