/** The metrics interfaces that the rest of the program uses. prometheus-metrics.ts implements them. */
export interface Counter {
  increment(count?: number): void;
}

export interface ReadableCounter extends Counter {
  readonly total: number;
}

export interface Histogram {
  observe(value: number): void;
}

/** A histogram that can record the same value `count` times in one call. */
export interface BulkHistogram extends Histogram {
  observe(value: number, count?: number): void;
}

export interface Metrics {
  /** Counts the puts and deletes that became durable on this node, as primary or as replica. */
  readonly operationsCommitted: ReadableCounter;
  readonly readsServed: ReadableCounter;
  readonly keysExpired: Counter;
  readonly pagesSwept: Counter;
  readonly nearCacheHits: Counter;
  readonly recallWaits: Counter;
  readonly fills: Counter;
  readonly rowsEvicted: Counter;
  /**
   * Creates the latency histogram for one kind of request, such as get or set. Latency is the time from the
   * start of a request until its response is ready.
   */
  callSeconds(call: string): BulkHistogram;
  /** Counts writes that were refused with 503 because a limit was reached. */
  readonly writesRefused: Counter;
  readonly batchOperations: Histogram;
  readonly groupBytes: Histogram;
  /** The duration of one log write and its sync, in seconds. */
  readonly syncSeconds: Histogram;
  /** The duration of one transaction that applies log operations to SQLite, in seconds. */
  readonly applySeconds: Histogram;
  readonly checkpointSeconds: Histogram;
  readonly streamBytesSent: Counter;
  readonly streamBytesReceived: Counter;
  readonly streamReconnects: Counter;
  readonly groupsStreamedEarly: Counter;
  readonly snapshotsServed: Counter;
  /** Sets the function that supplies the gauges on each scrape. */
  readGaugesFrom(read: () => NodeGauges): void;
  /** Sets the function that supplies the HTTP request counts on each scrape. */
  readRequestsFrom(read: () => RequestCounts): void;
  /** Sets the function that supplies the expiry date of this process's certificate, if it has one. */
  readCertificateExpiryFrom(read: () => Date | undefined): void;
  /** The whole registry in Prometheus' text format. */
  text(): Promise<string>;
  readonly contentType: string;
}

/** The counts of HTTP requests and connections since the node's start. */
export interface RequestCounts {
  /**
   * The number of requests served by the fast path: Shiplog's own HTTP parser, which bypasses node:http and
   * Koa.
   */
  readonly fastRequests: number;
  readonly koaRequests: number;
  /**
   * For each reason, how often Shiplog's own fast HTTP parser passed a connection to Koa. The reasons are
   * safe to use as metric labels, because there are only a few of them.
   */
  readonly fallbacks: ReadonlyMap<string, number>;
  /** How many connections were refused because of a connection limit or a lack of file descriptors. */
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
  /** The disk space that the SQLite database and the write-ahead log use together. */
  readonly diskUsedBytes: number;
  /** The free disk space, or null if it could not be measured. */
  readonly diskFreeBytes: number | null;
  /** How far cluster time is ahead of this machine's clock, or null while the node does not know it. */
  readonly clockOffsetMs: number | null;
  readonly requestBodyBytes: number;
  /**
   * The result of the last integrity check of the SQLite table: true if its rows match the write-ahead log,
   * false if it is damaged. Null until a check has finished.
   */
  readonly isTableSound: boolean | null;
  /**
   * True if reads on this node are up to date. That means they show every write that was acknowledged with
   * `ack=step`, the mode in which a write waits until replicas can serve it. Null if the node does not use
   * that mode.
   */
  readonly isInStep: boolean | null;
  /** The state of automatic failover, or null if the node has no arbiter. */
  readonly failover: FailoverGauges | null;
  /** The state of the archive, or null if the node has no archive or is not the primary. */
  readonly archive: ArchiveGauges | null;
  /** The token file bounds the number of names. */
  readonly quotas: readonly {
    readonly name: string;
    readonly quotaBytes: number;
    readonly usedBytes: number;
    readonly refusals: number;
  }[];
  /** The option `evict` bounds the number of prefixes. */
  readonly bounds: readonly {
    readonly prefix: string;
    readonly boundBytes: number;
    readonly usedBytes: number;
    readonly evictedKeys: number;
  }[];
  /** Names and verdicts are safe to use as metric labels, because there are only a few of them. */
  readonly checks: readonly {
    readonly name: string;
    readonly verdict: string;
    readonly ageMs: number | null;
  }[];
  /** How many operations this replica lags behind the primary, as of the primary's last heartbeat. */
  readonly upstreamLagOperations: number | null;
  readonly upstreamLagSeconds: number | null;
  /** The gauges of each follower. They are labelled by node name, so the number of series is bounded. */
  readonly followers: readonly FollowerGauges[];
}

export interface FailoverGauges {
  readonly isPossible: boolean;
  /** The kinds are safe to use as metric labels, because there are only a few of them. */
  readonly obstacles: readonly { readonly kind: string }[];
  readonly record: { readonly holders: readonly string[] } | null;
}

export interface ArchiveGauges {
  readonly ageMs: number;
  /** The earliest time from which every moment can be restored, in ISO 8601. */
  readonly restorableSince: string | null;
  readonly gapCount: number;
  readonly sizeBytes: number;
  readonly error: string | null;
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
