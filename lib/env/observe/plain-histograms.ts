/**
 * Histograms that keep their counts in plain arrays. The Prometheus client's histograms look up their labels for each
 * recorded value, which is too slow to do on every request.
 */
import type { Metric, Registry } from '@prometheus-io/client';
import type { BulkHistogram } from './metrics.ts';

type Labels = Readonly<Record<string, string>>;

/**
 * Registers a histogram metric.
 * @returns a function that adds a series with the given labels to the metric.
 */
export function registerHistograms(
  registry: Registry,
  name: string,
  help: string,
  bounds: readonly number[],
): (labels: Labels) => BulkHistogram {
  const series = new Map<Labels, PlainHistogram>();
  const get = () => ({
    name,
    help,
    type: 'histogram',
    values: [...series].flatMap(([labels, histogram]) => histogram.samples(name, labels)),
  });
  // The cast is safe, because the Prometheus client's registry uses only a metric's `name` and `get`.
  registry.registerMetric({ name, get } as unknown as Metric);
  return (labels) => series.set(labels, new PlainHistogram(bounds)).get(labels)!;
}

class PlainHistogram implements BulkHistogram {
  readonly #bounds: Float64Array;
  readonly #counts: Float64Array;
  #sum = 0;

  constructor(bounds: readonly number[]) {
    this.#bounds = Float64Array.of(...bounds, Infinity);
    this.#counts = new Float64Array(this.#bounds.length);
  }

  observe(value: number, count = 1): void {
    let index = 0;
    while (value > this.#bounds[index]!) index += 1;
    this.#counts[index]! += count;
    this.#sum += count * value;
  }

  samples(name: string, labels: Labels): readonly object[] {
    let count = 0;
    const buckets = Array.from(this.#bounds, (bound, index) => ({
      metricName: `${name}_bucket`,
      labels: { ...labels, le: bound === Infinity ? '+Inf' : bound },
      value: (count += this.#counts[index]!),
    }));
    return [
      ...buckets,
      { metricName: `${name}_sum`, labels, value: this.#sum },
      { metricName: `${name}_count`, labels, value: count },
    ];
  }
}
