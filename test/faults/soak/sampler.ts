import { appendFileSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import type { Gauge } from './gauges.ts';
import type { Series } from './level.ts';

const INTERVAL_MS = 15_000;

/** Reads all gauges until the signal aborts. Each round goes into a CSV file at once, so a crash loses none. */
export async function sample(
  gauges: readonly Gauge[],
  file: string,
  signal: AbortSignal,
): Promise<ReadonlyMap<Gauge, Series>> {
  const rounds: Series[] = [];
  appendFileSync(file, `time,${gauges.map(({ name }) => name).join()}\n`);
  while (!signal.aborted) {
    const interval = sleep(INTERVAL_MS);
    const results = await Promise.allSettled(gauges.map(async (gauge) => gauge.read()));
    const values = results.map((result) => (result.status === 'fulfilled' ? result.value : null));
    rounds.push(values);
    appendFileSync(file, `${new Date().toISOString()},${values.join()}\n`);
    await interval;
  }
  return new Map(gauges.map((gauge, index) => [gauge, rounds.map((values) => values[index] ?? null)]));
}
