/** The HTTP server for `/metrics` and `/healthz` of a process that serves no other HTTP. */
import type { Server } from 'node:http';
import { Counter, Gauge, Registry } from 'prom-client';
import { messageOf } from '../../base/errors.ts';
import { http } from '../network/node-http.ts';

/** The current values of a metric. It is a counter if its name ends in `_total`, and otherwise a gauge. */
export interface MetricReading {
  readonly name: string;
  readonly help: string;
  readonly series: readonly { readonly labels: Record<string, string>; readonly value: number }[];
}

const CONNECTIONS_MAX = 256;
const IDLE_TIMEOUT_MS = 10_000;

/** `/healthz` says only that the process answers, so a liveness probe does not depend on other processes. */
export function createMetricsServer(read: () => readonly MetricReading[]): Server {
  const server = http.createServer((request, response) => {
    const answer = (status: number, text: string, type = 'text/plain'): void => {
      response.writeHead(status, { 'Content-Type': type }).end(text);
    };
    const path = request.url?.split('?')[0];
    if (path === '/healthz') {
      answer(200, 'OK\n');
    } else if (path === '/metrics') {
      render(read()).then(
        (text) => answer(200, text, Registry.PROMETHEUS_CONTENT_TYPE),
        (error: unknown) => answer(500, `${messageOf(error)}\n`),
      );
    } else {
      answer(404, 'expected /metrics or /healthz\n');
    }
  });
  server.maxConnections = CONNECTIONS_MAX;
  return server.setTimeout(IDLE_TIMEOUT_MS);
}

async function render(readings: readonly MetricReading[]): Promise<string> {
  const registry = new Registry();
  for (const { name, help, series } of readings) {
    if (series[0] === undefined) continue;
    const options = { name, help, labelNames: Object.keys(series[0].labels), registers: [registry] };
    const metric = name.endsWith('_total') ? new Counter(options) : new Gauge(options);
    for (const { labels, value } of series) metric.inc(labels, value);
  }
  return await registry.metrics();
}
