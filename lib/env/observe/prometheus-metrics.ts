/**
 * The metrics of one node. Each node has its own registry, because several nodes may run in one process.
 *
 * Gauges are read when Prometheus scrapes them. Counters and histograms are updated as events happen.
 */
import { Counter, Gauge, Registry } from 'prom-client';
import { RealClock } from '../time/real-clock.ts';
import { EventLoopDelay } from './event-loop-delay.ts';
import type { Metrics, NodeGauges, RequestCounts } from './metrics.ts';
import { registerHistograms } from './plain-histograms.ts';
import { type TrafficTotals, registerTraffic } from './traffic-metrics.ts';

/** The part of `Clock` that the metrics need. */
export interface MonotonicClock {
  monotonicMs(): number;
}

export interface PrometheusMetricsOptions {
  readonly clock: MonotonicClock;
  /** Whether to export the event-loop delay, memory and CPU time of this process too. Default: true. */
  readonly defaultMetrics?: boolean;
}

export interface PrometheusMetrics extends Metrics {
  /** Adds the metrics by token. Call it once. */
  readTrafficFrom(read: () => TrafficTotals): void;
  /** Stops monitoring the event loop. */
  close(): void;
}

export function createMetrics(options: PrometheusMetricsOptions): PrometheusMetrics {
  const registry = new Registry();
  const registers = [registry];
  const counter = (name: string, help: string) => {
    // Count in a plain number, and copy it to prom-client only on a scrape. That is cheaper, and some
    // counters rise 100,000 times a second.
    const plain = { total: 0, increment: (count = 1): void => void (plain.total += count) };
    const collect = (): void => {
      shown.reset();
      shown.inc(plain.total);
    };
    const shown = new Counter({ name, help, registers, collect });
    return plain;
  };
  const histogram = (name: string, help: string, buckets: readonly number[]) =>
    registerHistograms(registry, name, help, buckets)({});
  const callSeconds = registerHistograms(
    registry,
    'shiplog_request_duration_seconds',
    'Seconds from the start of a data call until its answer is ready.',
    SHORT_BUCKETS_S,
  );

  const fillUptime = uptimeGauge(registry, options.clock);
  const fillNode = nodeGauges(registry);
  const processGauges = options.defaultMetrics === false ? undefined : new ProcessGauges(registry);
  const fillRequests = requestCounters(registry);
  const certificateExpiry = gauge(
    registry,
    'shiplog_certificate_expiry_timestamp_seconds',
    'When the certificate that this node shows ends, in seconds since 1970. Absent without one.',
  );
  let readCertificateExpiry: () => Date | undefined = () => undefined;
  let readRequests: (() => RequestCounts) | undefined;
  let readGauges: (() => NodeGauges) | undefined;

  return {
    operationsCommitted: counter(
      'shiplog_operations_committed_total',
      'Put and delete operations that became durable on this node, as primary or replica.',
    ),
    readsServed: counter('shiplog_reads_served_total', 'Reads of a key that this node answered.'),
    keysExpired: counter('shiplog_keys_expired_total', 'Expired keys that this node deleted as the primary.'),
    pagesSwept: counter('shiplog_pages_swept_total', 'Orphaned pages that this node deleted as the primary.'),
    nearCacheHits: counter(
      'shiplog_near_cache_hits_total',
      'Keys that gateways have read from copies that this node lent them.',
    ),
    recallWaits: counter(
      'shiplog_recall_waits_total',
      'Writes that waited until a gateway had dropped its copy.',
    ),
    fills: counter(
      'shiplog_fills_total',
      'Writes under an async bound that were answered before their sync.',
    ),
    rowsEvicted: counter(
      'shiplog_cache_evictions_total',
      'Rows that left the read cache to make room. They stay in the table.',
    ),
    callSeconds: (call) => callSeconds({ call }),
    writesRefused: counter(
      'shiplog_writes_refused_total',
      'Writes answered 503 because a bound was reached.',
    ),
    batchOperations: histogram(
      'shiplog_batch_operations',
      'Operations committed together as one frame.',
      COUNT_BUCKETS,
    ),
    groupBytes: histogram('shiplog_write_group_bytes', 'Bytes of log covered by one sync.', BYTE_BUCKETS),
    syncSeconds: histogram(
      'shiplog_log_sync_seconds',
      'Seconds for one write to the log and its sync.',
      SHORT_BUCKETS_S,
    ),
    applySeconds: histogram(
      'shiplog_store_apply_seconds',
      'Seconds for one transaction of the store.',
      SHORT_BUCKETS_S,
    ),
    checkpointSeconds: histogram(
      'shiplog_store_checkpoint_seconds',
      'Seconds for one checkpoint of the store.',
      LONG_BUCKETS_S,
    ),
    streamBytesSent: counter('shiplog_stream_sent_bytes_total', 'Bytes of log sent to followers.'),
    streamBytesReceived: counter(
      'shiplog_stream_received_bytes_total',
      'Bytes of log received from the upstream node.',
    ),
    groupsStreamedEarly: counter(
      'shiplog_groups_streamed_early_total',
      'Groups of writes that this primary sent to a replica while it synced them.',
    ),
    streamReconnects: counter(
      'shiplog_stream_reconnects_total',
      'Times that this node opened its stream again after it broke.',
    ),
    snapshotsServed: counter(
      'shiplog_snapshots_served_total',
      'Snapshot requests that this node answered with data.',
    ),

    readGaugesFrom: (read) => {
      readGauges = read;
    },
    readRequestsFrom: (read) => {
      readRequests = read;
    },
    readTrafficFrom: (read) => registerTraffic(registry, read),
    readCertificateExpiryFrom: (read) => {
      readCertificateExpiry = read;
    },
    text: async () => {
      fillUptime();
      const expiry = readCertificateExpiry();
      setOrRemove(certificateExpiry, expiry === undefined ? null : expiry.getTime() / 1000);
      processGauges?.fill();
      if (readGauges !== undefined) fillNode(readGauges());
      if (readRequests !== undefined) fillRequests(readRequests());
      return await registry.metrics();
    },
    contentType: registry.contentType,
    close: () => processGauges?.close(),
  };
}

const COUNT_BUCKETS = [1, 2, 4, 8, 16, 32, 64, 128, 256, 512, 1024, 2048, 4096];
/** Histogram buckets for sizes. They range from 256 B (one small operation) to 16 MiB (the largest one). */
const BYTE_BUCKETS = [8, 10, 12, 14, 16, 18, 20, 22, 24].map((exponent) => 2 ** exponent);
/**
 * Histogram buckets for short durations. They range from 0.1 ms (a sync on a fast disk) to 10 s (a failing
 * disk).
 */
const SHORT_BUCKETS_S = [
  0.0001, 0.00025, 0.0005, 0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1, 2.5, 5, 10,
];
const LONG_BUCKETS_S = [0.001, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1, 2.5, 5, 10, 30, 60];

function uptimeGauge(registry: Registry, clock: MonotonicClock): () => void {
  const startedMs = clock.monotonicMs();
  const uptime = gauge(registry, 'shiplog_uptime_seconds', 'Seconds since this node was started.');
  return () => uptime.set((clock.monotonicMs() - startedMs) / 1000);
}

/** Registers the node's gauges, and returns a function that sets them all. */
function nodeGauges(registry: Registry): (node: NodeGauges) => void {
  const isPrimary = gauge(
    registry,
    'shiplog_primary',
    '1 while this node is the primary, 0 while it is a replica.',
  );
  const epochNumber = gauge(registry, 'shiplog_epoch_number', 'Number of the current epoch.');
  const appended = gauge(
    registry,
    'shiplog_appended_lsn',
    'LSN of the last operation in the log file, synced or not.',
  );
  const durable = gauge(
    registry,
    'shiplog_durable_lsn',
    'LSN of the last operation that survives a power cut.',
  );
  const visible = gauge(registry, 'shiplog_visible_lsn', 'LSN of the last operation that reads show.');
  const applied = gauge(registry, 'shiplog_applied_lsn', 'LSN of the last operation in the store.');
  const checkpointed = gauge(
    registry,
    'shiplog_checkpointed_lsn',
    'LSN of the last operation that the store holds without the log.',
  );
  const queueOperations = gauge(
    registry,
    'shiplog_queue_operations',
    'Operations that wait to be written to the log.',
  );
  const queueBytes = gauge(
    registry,
    'shiplog_queue_bytes',
    'Bytes of operations that wait to be written to the log.',
  );
  const unappliedBytes = gauge(
    registry,
    'shiplog_unapplied_bytes',
    'Bytes of visible operations that the store does not have yet.',
  );
  const logBytes = gauge(registry, 'shiplog_log_bytes', 'Bytes of all segments of the log.');
  const segments = gauge(registry, 'shiplog_log_segments', 'Number of segments of the log.');
  const keys = gauge(
    registry,
    'shiplog_table_keys',
    'Keys in the table when they were last counted. Absent while unknown.',
  );
  const tableBytes = gauge(registry, 'shiplog_table_bytes', 'Bytes of the table, with its indexes.');
  const salvageFiles = gauge(
    registry,
    'shiplog_salvage_files',
    'Files with writes that a failover left behind, and that wait for a decision.',
  );
  const diskUsedBytes = gauge(
    registry,
    'shiplog_disk_used_bytes',
    'Bytes of the disk that the table and the log of this node take.',
  );
  const diskFreeBytes = gauge(
    registry,
    'shiplog_disk_free_bytes',
    'Bytes that are free on the disk of the data directory. Absent while unknown.',
  );
  const clockOffset = gauge(
    registry,
    'shiplog_clock_offset_seconds',
    "Seconds by which the cluster's time is ahead of this machine's clock. Absent while unknown.",
  );
  const bodyBytes = gauge(registry, 'shiplog_request_body_bytes', 'Bytes reserved for the bodies of writes.');
  const tableSound = gauge(
    registry,
    'shiplog_table_sound',
    '1 while the table is what the log made of it, 0 where it is damaged. ' +
      'Absent while that could not be checked.',
  );
  const inStep = gauge(
    registry,
    'shiplog_in_step',
    '1 while reads show all that was answered at ack=step, else 0. Absent where no node is ever in step.',
  );
  const upstreamLagOperations = gauge(
    registry,
    'shiplog_upstream_lag_operations',
    'On a replica: operations behind the primary, as its last heartbeat told. Absent while unknown.',
  );
  const upstreamLagSeconds = gauge(
    registry,
    'shiplog_upstream_lag_seconds',
    'On a replica: seconds behind the primary, as its last heartbeat told. Absent while unknown.',
  );
  const fillFollowers = followerGauges(registry);
  const fillChecks = checkGauges(registry);
  const fillQuotas = quotaMetrics(registry);
  const fillBounds = evictionMetrics(registry);
  const fillFailover = failoverGauges(registry);
  const fillArchive = archiveGauges(registry);

  return (node) => {
    isPrimary.set(node.isPrimary ? 1 : 0);
    epochNumber.set(node.epochNumber);
    appended.set(node.appendedLsn);
    durable.set(node.durableLsn);
    visible.set(node.visibleLsn);
    applied.set(node.appliedLsn);
    checkpointed.set(node.checkpointedLsn);
    queueOperations.set(node.queueOperations);
    queueBytes.set(node.queueBytes);
    unappliedBytes.set(node.unappliedBytes);
    logBytes.set(node.logBytes);
    segments.set(node.segmentCount);
    setOrRemove(keys, node.keyCount);
    tableBytes.set(node.tableBytes);
    salvageFiles.set(node.salvageFileCount);
    diskUsedBytes.set(node.diskUsedBytes);
    setOrRemove(diskFreeBytes, node.diskFreeBytes);
    setOrRemove(clockOffset, node.clockOffsetMs === null ? null : node.clockOffsetMs / 1000);
    bodyBytes.set(node.requestBodyBytes);
    setOrRemove(tableSound, node.isTableSound === null ? null : Number(node.isTableSound));
    setOrRemove(inStep, node.isInStep === null ? null : Number(node.isInStep));
    setOrRemove(upstreamLagOperations, node.upstreamLagOperations);
    setOrRemove(upstreamLagSeconds, node.upstreamLagSeconds);
    fillFollowers(node.followers);
    fillChecks(node.checks);
    fillQuotas(node.quotas);
    fillBounds(node.bounds);
    fillFailover(node.failover);
    fillArchive(node.archive);
  };
}

/**
 * Registers the HTTP request counters, and returns a function that updates them on a scrape. The HTTP server
 * keeps its own counts between scrapes, because calling prom-client for each request would be slow.
 */
function requestCounters(registry: Registry): (counts: RequestCounts) => void {
  const registers = [registry];
  const requests = new Counter({
    name: 'shiplog_http_requests_total',
    help: 'HTTP requests, by whether the fast path in front of Koa took them.',
    labelNames: ['path'],
    registers,
  });
  const fallbacks = new Counter({
    name: 'shiplog_http_handovers_total',
    help: 'How often a connection left the fast path for a request that Koa answers, by what that was.',
    labelNames: ['reason'],
    registers,
  });
  const refusedConnections = new Counter({
    name: 'shiplog_http_refused_connections_total',
    help:
      'Connections that were closed at once, since there were too many, ' +
      'all together or from their address, or no file descriptors for them.',
    registers,
  });
  return (counts) => {
    for (const each of [requests, fallbacks, refusedConnections]) each.reset();
    refusedConnections.inc(counts.refusedConnections);
    requests.inc({ path: 'fast' }, counts.fastRequests);
    requests.inc({ path: 'koa' }, counts.koaRequests);
    for (const [reason, count] of counts.fallbacks) fallbacks.inc({ reason }, count);
  };
}

function followerGauges(registry: Registry): (followers: NodeGauges['followers']) => void {
  const perFollower = (name: string, help: string) =>
    new Gauge({ name, help, labelNames: ['follower'], registers: [registry] });
  const connected = perFollower(
    'shiplog_follower_connected',
    '1 while the follower has a live stream, otherwise 0.',
  );
  const lagOperations = perFollower(
    'shiplog_follower_lag_operations',
    'Durable operations that the follower has not confirmed.',
  );
  const lagBytes = perFollower(
    'shiplog_follower_lag_bytes',
    'Bytes of log that the follower has not confirmed.',
  );
  const lagSeconds = perFollower('shiplog_follower_lag_seconds', 'Seconds that the follower is behind.');
  const tableSound = perFollower(
    'shiplog_follower_table_sound',
    "The follower's own shiplog_table_sound. Absent while unknown.",
  );

  return (followers) => {
    // Reset on each scrape, so that the series of a removed follower disappear.
    for (const each of [connected, lagOperations, lagBytes, lagSeconds, tableSound]) each.reset();
    for (const follower of followers) {
      const labels = { follower: follower.name };
      connected.set(labels, follower.connected ? 1 : 0);
      if (follower.lagOperations !== null) lagOperations.set(labels, follower.lagOperations);
      if (follower.lagBytes !== null) lagBytes.set(labels, follower.lagBytes);
      if (follower.lagSeconds !== null) lagSeconds.set(labels, follower.lagSeconds);
      if (follower.isTableSound !== null) tableSound.set(labels, Number(follower.isTableSound));
    }
  };
}

function checkGauges(registry: Registry): (checks: NodeGauges['checks']) => void {
  const verdicts = new Gauge({
    name: 'shiplog_check',
    help: "1 for the verdict of each of this node's checks: ok, failed or unknown.",
    labelNames: ['check', 'verdict'],
    registers: [registry],
  });
  const ages = new Gauge({
    name: 'shiplog_check_age_seconds',
    help: 'Seconds since each check was last tried.',
    labelNames: ['check'],
    registers: [registry],
  });

  return (checks) => {
    verdicts.reset();
    ages.reset();
    for (const { name, verdict, ageMs } of checks) {
      verdicts.set({ check: name, verdict }, 1);
      if (ageMs !== null) ages.set({ check: name }, ageMs / 1000);
    }
  };
}

function quotaMetrics(registry: Registry): (quotas: NodeGauges['quotas']) => void {
  const byToken = { labelNames: ['token'], registers: [registry] };
  const limits = new Gauge({
    name: 'shiplog_quota_bytes',
    help: 'Bytes that the quota of each token allows.',
    ...byToken,
  });
  const used = new Gauge({
    name: 'shiplog_quota_used_bytes',
    help: 'Bytes of keys and values under the prefixes of each token with a quota.',
    ...byToken,
  });
  const refused = new Counter({
    name: 'shiplog_quota_refusals_total',
    help: 'Requests that this node refused with quota-exceeded.',
    ...byToken,
  });

  return (quotas) => {
    for (const metric of [limits, used, refused]) metric.reset();
    for (const { name: token, quotaBytes, usedBytes, refusals } of quotas) {
      limits.set({ token }, quotaBytes);
      used.set({ token }, usedBytes);
      refused.inc({ token }, refusals);
    }
  };
}

function evictionMetrics(registry: Registry): (bounds: NodeGauges['bounds']) => void {
  const byPrefix = { labelNames: ['prefix'], registers: [registry] };
  const limits = new Gauge({
    name: 'shiplog_eviction_bound_bytes',
    help: 'Bytes above which the primary evicts keys under each prefix.',
    ...byPrefix,
  });
  const used = new Gauge({
    name: 'shiplog_eviction_used_bytes',
    help: 'Bytes of keys and values under each prefix with a bound.',
    ...byPrefix,
  });
  const evicted = new Counter({
    name: 'shiplog_keys_evicted_total',
    help: 'Keys that this node evicted as the primary.',
    ...byPrefix,
  });

  return (bounds) => {
    for (const metric of [limits, used, evicted]) metric.reset();
    for (const { prefix, boundBytes, usedBytes, evictedKeys } of bounds) {
      limits.set({ prefix }, boundBytes);
      used.set({ prefix }, usedBytes);
      evicted.inc({ prefix }, evictedKeys);
    }
  };
}

function failoverGauges(registry: Registry): (failover: NodeGauges['failover']) => void {
  const possible = gauge(
    registry,
    'shiplog_failover_possible',
    '1 while a replica could take over from the primary, else 0. Absent without an arbiter.',
  );
  const obstacle = new Gauge({
    name: 'shiplog_failover_obstacle',
    help: '1 for each kind of obstacle that prevents an automatic failover now.',
    labelNames: ['kind'],
    registers: [registry],
  });
  const holders = gauge(
    registry,
    'shiplog_failover_holders',
    'Nodes that have every acknowledged write, including the primary. Absent while unknown.',
  );

  return (failover) => {
    setOrRemove(possible, failover === null ? null : Number(failover.isPossible));
    setOrRemove(holders, failover?.record?.holders.length ?? null);
    obstacle.reset();
    for (const { kind } of failover?.obstacles ?? []) obstacle.set({ kind }, 1);
  };
}

function archiveGauges(registry: Registry): (archive: NodeGauges['archive']) => void {
  const onPrimary = (name: string, help: string): Gauge =>
    gauge(registry, name, `${help} Only a primary with an archive has it.`);
  const age = onPrimary(
    'shiplog_archive_age_seconds',
    'Seconds for which the oldest write that the archive can not restore has been waiting.',
  );
  const failing = onPrimary(
    'shiplog_archive_failing',
    '1 while uploads to the archive or its clean-up fail, else 0.',
  );
  const gaps = onPrimary('shiplog_archive_gaps', 'Ranges of time in the archive that can not be restored.');
  const bytes = onPrimary('shiplog_archive_bytes', "Bytes of this cluster's objects in the archive.");
  const restorableSince = onPrimary(
    'shiplog_archive_restorable_since_timestamp_seconds',
    'The earliest time from which every moment can be restored, in seconds since 1970.',
  );

  return (archive) => {
    const since = archive?.restorableSince ?? null;
    setOrRemove(age, archive === null ? null : archive.ageMs / 1000);
    setOrRemove(failing, archive === null ? null : Number(archive.error !== null));
    setOrRemove(gaps, archive?.gapCount ?? null);
    setOrRemove(bytes, archive?.sizeBytes ?? null);
    setOrRemove(restorableSince, since === null ? null : Date.parse(since) / 1000);
  };
}

/**
 * Exports the event-loop delay, memory and CPU time of the process. prom-client's default metrics are not
 * used, because their monitors can't be stopped when the Shiplog node closes.
 */
class ProcessGauges {
  readonly #eventLoopDelay = new EventLoopDelay(new RealClock(), threadCpuMs);
  readonly #delayMedian: Gauge;
  readonly #delayP99: Gauge;
  readonly #delayMax: Gauge;
  readonly #residentBytes: Gauge;
  readonly #heapBytes: Gauge;
  readonly #externalBytes: Gauge;
  readonly #cpuSeconds: Counter;
  #countedCpuSeconds = 0;

  constructor(registry: Registry) {
    const delay = (name: string, which: string) =>
      gauge(
        registry,
        `shiplog_event_loop_delay_${name}_seconds`,
        `${which} of the event loop since the last scrape, in seconds.`,
      );
    this.#delayMedian = delay('p50', 'Median delay');
    this.#delayP99 = delay('p99', '99th percentile of the delay');
    this.#delayMax = delay('max', 'Largest delay');
    this.#residentBytes = gauge(
      registry,
      'shiplog_process_resident_memory_bytes',
      'Resident memory of the process in bytes.',
    );
    this.#heapBytes = gauge(registry, 'shiplog_process_heap_used_bytes', 'Used JavaScript heap in bytes.');
    this.#externalBytes = gauge(
      registry,
      'shiplog_process_external_memory_bytes',
      'Memory of buffers outside the heap, in bytes.',
    );
    this.#cpuSeconds = new Counter({
      name: 'shiplog_process_cpu_seconds_total',
      help: 'Processor time that the process has used, user and system together, in seconds.',
      registers: [registry],
    });
  }

  fill(): void {
    const { medianS, p99S, maxS } = this.#eventLoopDelay.take();
    this.#delayMedian.set(medianS);
    this.#delayP99.set(p99S);
    this.#delayMax.set(maxS);

    const memory = process.memoryUsage();
    this.#residentBytes.set(memory.rss);
    this.#heapBytes.set(memory.heapUsed);
    this.#externalBytes.set(memory.external);

    const { user, system } = process.cpuUsage();
    const cpuSeconds = (user + system) / 1e6;
    this.#cpuSeconds.inc(Math.max(0, cpuSeconds - this.#countedCpuSeconds));
    this.#countedCpuSeconds = cpuSeconds;
  }

  close(): void {
    this.#eventLoopDelay.close();
  }
}

function threadCpuMs(): number {
  const { user, system } = process.threadCpuUsage();
  return (user + system) / 1_000;
}

function gauge(registry: Registry, name: string, help: string): Gauge {
  return new Gauge({ name, help, registers: [registry] });
}

/**
 * Sets the gauge, or removes it if the value is unknown (null). Exporting 0 would mislead: for a lag, it
 * would claim that there is none.
 */
function setOrRemove(gauge: Gauge, value: number | null): void {
  if (value === null) gauge.remove();
  else gauge.set(value);
}
