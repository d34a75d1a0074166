/** The metrics by token. The token file bounds their series; keys and addresses would not be bounded. */
import { Counter, type Registry } from 'prom-client';

export interface TrafficTotals {
  /** The entry null counts the calls without a known token. */
  readonly byToken: ReadonlyMap<string | null, Readonly<Record<(typeof BY_TOKEN)[number]['field'], number>>>;
  readonly slowCallCount: number;
}

const BY_TOKEN = [
  { field: 'calls', name: 'shiplog_token_calls_total', help: 'Calls of clients.' },
  { field: 'refusals', name: 'shiplog_token_refusals_total', help: 'Errors other than 404 and 412.' },
  { field: 'receivedBytes', name: 'shiplog_token_received_bytes_total', help: 'Bytes from clients.' },
  { field: 'sentBytes', name: 'shiplog_token_sent_bytes_total', help: 'Bytes to clients.' },
] as const;

export function registerTraffic(registry: Registry, read: () => TrafficTotals): void {
  for (const { field, name, help } of BY_TOKEN) {
    const counter = new Counter({
      name,
      help,
      labelNames: ['token'],
      registers: [],
      collect() {
        this.reset();
        for (const [token, counts] of read().byToken) this.inc({ token: token ?? '' }, counts[field]);
      },
    });
    registry.registerMetric(counter);
  }
  const slowCalls = new Counter({
    name: 'shiplog_slow_calls_total',
    help: 'Data calls that took at least slowCallMs.',
    registers: [],
    collect() {
      this.reset();
      this.inc(read().slowCallCount);
    },
  });
  registry.registerMetric(slowCalls);
}
