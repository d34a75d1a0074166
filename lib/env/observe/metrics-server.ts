/** The HTTP server for `/metrics` and `/healthz` of a process that serves no other HTTP. */
import type { Server } from 'node:http';
import { messageOf } from '../../base/errors.ts';
import { http } from '../network/node-http.ts';
import { METRICS_CONTENT_TYPE, type MetricReading, renderReadings } from './metric-reading.ts';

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
      renderReadings(read()).then(
        (text) => answer(200, text, METRICS_CONTENT_TYPE),
        (error: unknown) => answer(500, `${messageOf(error)}\n`),
      );
    } else {
      answer(404, 'expected /metrics or /healthz\n');
    }
  });
  server.maxConnections = CONNECTIONS_MAX;
  return server.setTimeout(IDLE_TIMEOUT_MS);
}
