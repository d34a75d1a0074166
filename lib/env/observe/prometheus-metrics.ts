/** The metrics of one node. They use no global registry, because several nodes may run in one process. */
import { Registry } from '@prometheus-io/client';
import { RealClock } from '../time/real-clock.ts';
import { EventLoopDelay } from './event-loop-delay.ts';
import { METRICS_CONTENT_TYPE, type MetricReading, renderReadings, secondsOf } from './metric-reading.ts';
import { type Metrics, type RequestCounts, SHORT_BUCKETS_S, createInstruments } from './metrics.ts';
import { nodeReadings } from './node-readings.ts';
import { registerHistograms } from './plain-histograms.ts';
import { type TrafficTotals, requestReadings, trafficReadings } from './traffic-readings.ts';

export interface MonotonicClock {
  monotonicMs(): number;
}

export interface PrometheusMetricsOptions {
  readonly clock: MonotonicClock;
  /** Whether to export the event-loop delay, memory and CPU time of this process too. Default: true. */
  readonly defaultMetrics?: boolean;
}

export interface PrometheusMetrics extends Metrics {
  /** Sets the function that supplies the HTTP request counts on each scrape. */
  readRequestsFrom(read: () => RequestCounts): void;
  /** Sets the function that supplies the counts by token on each scrape. */
  readTrafficFrom(read: () => TrafficTotals): void;
  /** Sets the function that supplies the expiry date of this process's certificate, if it has one. */
  readCertificateExpiryFrom(read: () => Date | undefined): void;
  /** Stops monitoring the event loop. */
  close(): void;
}

export function createMetrics({ clock, defaultMetrics }: PrometheusMetricsOptions): PrometheusMetrics {
  const histograms = new Registry();
  /** Each scrape calls these functions. A function replaces an earlier one of the same name. */
  const sources = new Map<string, () => readonly MetricReading[]>();
  const addSource = (name: string, read: () => readonly MetricReading[]): void =>
    void sources.set(name, read);

  const startedMs = clock.monotonicMs();
  addSource('uptime', () => [
    [
      'shiplog_uptime_seconds',
      'Seconds since this node was started.',
      secondsOf(clock.monotonicMs() - startedMs),
    ],
  ]);
  const processGauges = defaultMetrics === false ? undefined : new ProcessGauges();
  addSource('process', () => processGauges?.read() ?? []);

  const instruments = createInstruments(
    (name, help) => {
      // Some counters rise 100,000 times a second, and a plain number is cheaper than the library's counter.
      const counter = { total: 0, increment: (count = 1): void => void (counter.total += count) };
      addSource(name, () => [[name, help, counter.total]]);
      return counter;
    },
    (name, help, buckets) => registerHistograms(histograms, name, help, buckets)({}),
  );
  const callSeconds = registerHistograms(
    histograms,
    'shiplog_request_duration_seconds',
    'Seconds from the start of a data call until its answer is ready.',
    SHORT_BUCKETS_S,
  );

  const declinedCounts = new Map<string, number>();
  addSource('declined', () => [
    [
      'shiplog_redis_declined_total',
      'Requests whose Redis transactions this node has left to their gateway.',
      Array.from(declinedCounts, ([reason, count]) => [{ reason }, count] as const),
    ],
  ]);

  let registrationCount = 0;
  addSource('places', () => [
    ['shiplog_redis_places', 'Places that gateways keep here for their blocked commands.', registrationCount],
  ]);

  return {
    ...instruments,
    redisRegistrations: { add: (count) => void (registrationCount += count) },
    redisDeclined: (reason) => ({
      increment: (count = 1) => void declinedCounts.set(reason, (declinedCounts.get(reason) ?? 0) + count),
    }),
    callSeconds: (call) => callSeconds({ call }),
    readGaugesFrom: (read) => addSource('node', () => nodeReadings(read())),
    readRequestsFrom: (read) => addSource('requests', () => requestReadings(read())),
    readTrafficFrom: (read) => addSource('traffic', () => trafficReadings(read())),
    readCertificateExpiryFrom: (read) =>
      addSource('certificate', () => [
        [
          'shiplog_certificate_expiry_timestamp_seconds',
          'When the certificate that this node shows ends, in seconds since 1970. Absent without one.',
          secondsOf(read()?.getTime()),
        ],
      ]),
    text: async (further = []) => {
      const readings = [...sources.values()].flatMap((read) => read());
      return `${await renderReadings([...readings, ...further])}\n${await histograms.metrics()}`;
    },
    contentType: METRICS_CONTENT_TYPE,
    close: () => processGauges?.close(),
  };
}

/** Replaces the Prometheus client's default metrics, whose monitors can't be stopped when the node closes. */
class ProcessGauges {
  readonly #eventLoopDelay = new EventLoopDelay(new RealClock(), threadCpuMs);
  #cpuSeconds = 0;

  read(): readonly MetricReading[] {
    const { medianS, p99S, maxS } = this.#eventLoopDelay.take();
    const { rss, heapUsed, external } = process.memoryUsage();
    const { user, system } = process.cpuUsage();
    // Prometheus would take a counter that falls for a restart.
    this.#cpuSeconds = Math.max(this.#cpuSeconds, (user + system) / 1e6);
    const ofLoop = 'of the event loop since the last scrape, in seconds.';
    return [
      ['shiplog_event_loop_delay_p50_seconds', `Median delay ${ofLoop}`, medianS],
      ['shiplog_event_loop_delay_p99_seconds', `99th percentile of the delay ${ofLoop}`, p99S],
      ['shiplog_event_loop_delay_max_seconds', `Largest delay ${ofLoop}`, maxS],
      ['shiplog_process_resident_memory_bytes', 'Resident memory of the process in bytes.', rss],
      ['shiplog_process_heap_used_bytes', 'Used JavaScript heap in bytes.', heapUsed],
      ['shiplog_process_external_memory_bytes', 'Memory of buffers outside the heap, in bytes.', external],
      [
        'shiplog_process_cpu_seconds_total',
        'Processor time that the process has used, user and system together, in seconds.',
        this.#cpuSeconds,
      ],
    ];
  }

  close(): void {
    this.#eventLoopDelay.close();
  }
}

function threadCpuMs(): number {
  const { user, system } = process.threadCpuUsage();
  return (user + system) / 1_000;
}
