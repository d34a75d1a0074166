/**
 * Names the counts of requests for Prometheus. The HTTP server keeps them itself, because calling the Prometheus client
 * for each request would be slow.
 */
import type { MetricReading } from './metric-reading.ts';
import type { RequestCounts } from './metrics.ts';

type TokenTotals = Readonly<Record<'calls' | 'refusals' | 'receivedBytes' | 'sentBytes', number>>;

export interface TrafficTotals {
  /** The entry null counts the calls without a known token. */
  readonly byToken: ReadonlyMap<string | null, TokenTotals>;
  readonly slowCallCount: number;
}

export function requestReadings(counts: RequestCounts): readonly MetricReading[] {
  return [
    [
      'shiplog_http_requests_total',
      'HTTP requests, by whether the fast path in front of Koa took them.',
      [
        [{ path: 'fast' }, counts.fastRequests],
        [{ path: 'koa' }, counts.koaRequests],
      ],
    ],
    [
      'shiplog_http_handovers_total',
      'How often a connection left the fast path for a request that Koa answers, by what that was.',
      [...counts.fallbacks].map(([reason, count]) => [{ reason }, count]),
    ],
    [
      'shiplog_http_refused_connections_total',
      'Connections that were closed at once, since there were too many, ' +
        'all together or from their address, or no file descriptors for them.',
      counts.refusedConnections,
    ],
  ];
}

/** The token file bounds the series by token. Keys and addresses would not be bounded. */
export function trafficReadings({ byToken, slowCallCount }: TrafficTotals): readonly MetricReading[] {
  const perToken = (field: keyof TokenTotals) =>
    [...byToken].map(([token, totals]) => [{ token: token ?? '' }, totals[field]] as const);
  return [
    ['shiplog_token_calls_total', 'Calls of clients.', perToken('calls')],
    ['shiplog_token_refusals_total', 'Errors other than 404 and 412.', perToken('refusals')],
    ['shiplog_token_received_bytes_total', 'Bytes from clients.', perToken('receivedBytes')],
    ['shiplog_token_sent_bytes_total', 'Bytes to clients.', perToken('sentBytes')],
    ['shiplog_slow_calls_total', 'Data calls that took at least slowCallMs.', slowCallCount],
  ];
}
