/** Describes the values of metrics at one scrape, and turns them into Prometheus' text format. */
import { Counter, Gauge, Registry } from '@prometheus-io/client';

/** An unknown value is left out. Exporting 0 would mislead: for a lag, it would claim that there is none. */
type Figure = number | boolean | null | undefined;
type Series = readonly [labels: Record<string, string>, figure: Figure];

/** The current values of a metric. It is a counter if its name ends in `_total`, and otherwise a gauge. */
export type MetricReading = readonly [name: string, help: string, value: Figure | readonly Series[]];

export const METRICS_CONTENT_TYPE = Registry.PROMETHEUS_CONTENT_TYPE;

/** Each call uses a new registry, so a series disappears as soon as the readings lack it. */
export function renderReadings(readings: readonly MetricReading[]): Promise<string> {
  const registry = new Registry();
  for (const [name, help, value] of readings) {
    const series: readonly Series[] = typeof value === 'object' && value !== null ? value : [[{}, value]];
    const labelNames = Object.keys(series[0]?.[0] ?? {});
    const options = { name, help, labelNames, registers: [registry] };
    const metric = name.endsWith('_total') ? new Counter(options) : new Gauge(options);
    // The Prometheus client gives a new metric without labels the value 0.
    if (labelNames.length === 0) metric.remove();
    for (const [labels, figure] of series) {
      if (figure === null || figure === undefined) continue;
      if (metric instanceof Gauge) metric.set(labels, Number(figure));
      else metric.inc(labels, Number(figure));
    }
  }
  return registry.metrics();
}

export function secondsOf(ms: number | null | undefined): number | undefined {
  return ms === null || ms === undefined ? undefined : ms / 1_000;
}
