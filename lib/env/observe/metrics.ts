/**
 * The metrics as the rest of the program uses them. prometheus-metrics.ts implements them.
 *
 * Code updates counters and histograms as events happen. One entry in a table below declares each of them.
 * Gauges are read when Prometheus scrapes them, and node-readings.ts names them.
 */
import type { MetricReading } from './metric-reading.ts';

export interface Counter {
  increment(count?: number): void;
}

export interface ReadableCounter extends Counter {
  readonly total: number;
}

export interface Gauge {
  add(count: number): void;
}

export interface Histogram {
  observe(value: number): void;
}

/** A histogram that can record the same value `count` times in one call. */
export interface BulkHistogram extends Histogram {
  observe(value: number, count?: number): void;
}

type Instruments = Readonly<
  Record<keyof typeof COUNTERS, Counter> &
    Record<keyof typeof HISTOGRAMS, Histogram> &
    // The node's status also shows these two totals.
    Record<'operationsCommitted' | 'readsServed', ReadableCounter>
>;

export interface Metrics extends Instruments {
  /** Creates the latency histogram for one kind of request. It measures until the response is ready. */
  callSeconds(call: string): BulkHistogram;
  /** Returns the counter of the gateways' requests that this node has declined for one reason. */
  redisDeclined(reason: string): Counter;
  readonly redisRegistrations: Gauge;
  /** Sets the function that supplies the gauges on each scrape. */
  readGaugesFrom(read: () => NodeGauges): void;
  /** Returns all metrics in Prometheus' text format, with further readings that depend on the caller. */
  text(further?: readonly MetricReading[]): Promise<string>;
  readonly contentType: string;
}

const COUNT_BUCKETS = [1, 2, 4, 8, 16, 32, 64, 128, 256, 512, 1024, 2048, 4096];
/** From one small operation (256 B) to the largest one (16 MiB). */
const BYTE_BUCKETS = [8, 10, 12, 14, 16, 18, 20, 22, 24].map((exponent) => 2 ** exponent);
/** From a sync on a fast disk to one on a failing disk. */
export const SHORT_BUCKETS_S = [
  0.0001, 0.00025, 0.0005, 0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1, 2.5, 5, 10,
];
const LONG_BUCKETS_S = [0.001, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1, 2.5, 5, 10, 30, 60];

const COUNTERS = {
  operationsCommitted: [
    'shiplog_operations_committed_total',
    'Put and delete operations that became durable on this node, as primary or replica.',
  ],
  readsServed: ['shiplog_reads_served_total', 'Reads of a key that this node answered.'],
  keysExpired: ['shiplog_keys_expired_total', 'Expired keys that this node deleted as the primary.'],
  tableRepairs: [
    'shiplog_table_repairs_total',
    "Damaged rows that this node replaced with a peer's, and new copies of its table that it began to fetch.",
  ],
  pagesSwept: ['shiplog_pages_swept_total', 'Orphaned pages that this node deleted as the primary.'],
  nearCacheHits: [
    'shiplog_near_cache_hits_total',
    'Keys that gateways have read from their near caches, under leases from this node.',
  ],
  recallWaits: ['shiplog_recall_waits_total', 'Writes that waited until a gateway had dropped its copy.'],
  stagedCommits: ['shiplog_large_scripts_total', 'Scripts beyond one batch that were committed atomically.'],
  fills: ['shiplog_fills_total', 'Writes under an async bound that were answered before their sync.'],
  redisTransactions: [
    'shiplog_redis_transactions_total',
    'Redis transactions that this node has run for gateways.',
  ],
  rowsEvicted: [
    'shiplog_cache_evictions_total',
    'Rows that left the read cache to make room. They stay in the table.',
  ],
  writesRefused: ['shiplog_writes_refused_total', 'Writes answered 503 because a bound was reached.'],
  streamBytesSent: ['shiplog_stream_sent_bytes_total', 'Bytes of log sent to followers.'],
  streamBytesReceived: [
    'shiplog_stream_received_bytes_total',
    'Bytes of log received from the upstream node.',
  ],
  groupsStreamedEarly: [
    'shiplog_groups_streamed_early_total',
    'Groups of writes that this primary sent to a replica while it synced them.',
  ],
  streamReconnects: [
    'shiplog_stream_reconnects_total',
    'Times that this node opened its stream again after it broke.',
  ],
  snapshotsServed: ['shiplog_snapshots_served_total', 'Snapshot requests that this node answered with data.'],
} as const;

const HISTOGRAMS = {
  batchOperations: ['shiplog_batch_operations', 'Operations committed together as one frame.', COUNT_BUCKETS],
  groupBytes: ['shiplog_write_group_bytes', 'Bytes of log covered by one sync.', BYTE_BUCKETS],
  syncSeconds: [
    'shiplog_log_sync_seconds',
    'Seconds for one write to the log and its sync.',
    SHORT_BUCKETS_S,
  ],
  redisEvaluationSeconds: [
    'shiplog_redis_evaluation_seconds',
    'Seconds for evaluating the Redis transactions that share a view, with the wait for a thread.',
    SHORT_BUCKETS_S,
  ],
  applySeconds: ['shiplog_store_apply_seconds', 'Seconds for one transaction of the store.', SHORT_BUCKETS_S],
  checkpointSeconds: [
    'shiplog_store_checkpoint_seconds',
    'Seconds for one checkpoint of the store.',
    LONG_BUCKETS_S,
  ],
} as const;

/** Creates one counter or histogram for each entry of the tables. */
export function createInstruments(
  counterOf: (name: string, help: string) => ReadableCounter,
  histogramOf: (name: string, help: string, buckets: readonly number[]) => Histogram,
): Instruments {
  return Object.fromEntries([
    ...Object.entries(COUNTERS).map(([key, [name, help]]) => [key, counterOf(name, help)]),
    ...Object.entries(HISTOGRAMS).map(([key, [name, help, buckets]]) => [
      key,
      histogramOf(name, help, buckets),
    ]),
  ]) as Instruments;
}

/** The counts of HTTP requests and connections since the node's start. */
export interface RequestCounts {
  /** The requests that bypassed node:http and Koa. */
  readonly fastRequests: number;
  readonly koaRequests: number;
  /** How often the fast path passed a connection to Koa, by reason. The reasons are few enough for labels. */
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
  /** Null until the keys have been counted. */
  readonly keyCount: number | null;
  readonly tableBytes: number;
  readonly cacheBytes: number;
  readonly isCacheComplete: boolean;
  readonly salvageFileCount: number;
  /** The disk space that the SQLite database and the write-ahead log use together. */
  readonly diskUsedBytes: number;
  /** Null if it could not be measured. */
  readonly diskFreeBytes: number | null;
  /** How far cluster time is ahead of this machine's clock, or null while the node does not know it. */
  readonly clockOffsetMs: number | null;
  readonly requestBodyBytes: number;
  /** Whether the table's rows matched the log in the last check. Null until a check has finished. */
  readonly isTableSound: boolean | null;
  /**
   * True if reads here show every write acknowledged at `ack=step`. Null if the node does not use that level.
   */
  readonly isInStep: boolean | null;
  /** Null if the node has no arbiter. */
  readonly failover: FailoverGauges | null;
  /** Null if the node has no archive or is not the primary. */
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
  /** Names and verdicts are few enough for labels. */
  readonly checks: readonly {
    readonly name: string;
    readonly verdict: string;
    readonly ageMs: number | null;
  }[];
  /** How many operations this replica lags behind the primary, as of the primary's last heartbeat. */
  readonly upstreamLagOperations: number | null;
  readonly upstreamLagSeconds: number | null;
  /** These are labelled by node name, so the number of series is bounded. */
  readonly followers: readonly FollowerGauges[];
}

export interface FailoverGauges {
  readonly isPossible: boolean;
  /** The kinds are few enough for labels. */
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
  /** Null until the follower has reported its position. */
  readonly lagOperations: number | null;
  readonly lagBytes: number | null;
  readonly lagSeconds: number | null;
  readonly isTableSound: boolean | null;
}
