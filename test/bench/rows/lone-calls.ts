/** What the rows share that time one Redis connection in front of a deployed pair. */
import { readFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { Redis } from 'ioredis';
import type { Pair } from '../deployed/pairs.ts';

/** The caller has to disconnect. */
export function connectTo({ target }: Pair): Redis {
  const { hostname, port } = new URL(target.url);
  return new Redis({ host: hostname, port: Number(port), retryStrategy: () => null });
}

export async function timeOf(call: () => Promise<unknown>): Promise<number> {
  const startMs = performance.now();
  await call();
  return performance.now() - startMs;
}

/** Repeats a measurement for this long, and at least once. */
export async function repeatFor<Result>(seconds: number, measure: () => Promise<Result>): Promise<Result[]> {
  const results: Result[] = [];
  const endMs = performance.now() + 1_000 * seconds;
  do results.push(await measure());
  while (performance.now() < endMs);
  return results;
}

/** The primary sends its one replica exactly what it logs. */
export function loggedBytes(pair: Pair): Promise<number> {
  return metricOf(pair, 'shiplog_stream_sent_bytes_total');
}

export async function metricOf({ target }: Pair, name: string): Promise<number> {
  const token = readFileSync(join(dirname(target.caFile!), 'admin.token'), 'utf8')
    .trim()
    .split(/\s/)
    .at(-1)!;
  const response = await fetch(`${target.url}/metrics`, { headers: { authorization: `Bearer ${token}` } });
  const [, value] = new RegExp(`^${name}\\S* (\\S+)`, 'm').exec(await response.text()) ?? [];
  if (value === undefined) throw new Error(`/metrics answered ${response.status} without ${name}`);
  return Number(value);
}
