import { queryOf } from '../client/calls/calls.ts';
import type { QueueLength, QueuesDocument } from '../protocol/queues-document.ts';
import type { Access } from './access.ts';
import { addressOfKey } from './address.ts';
import { digits } from './formats.ts';
import { byId, element, placeRows, say, shortLink } from './page.ts';
import { type LengthSample, type Trend, trendOf } from './queue-trend.ts';
import type { RedisSites } from './redis-sites.ts';

interface ShownQueue {
  readonly key: string;
  readonly label: string;
  readonly samples: readonly LengthSample[];
  readonly trend: Trend | undefined;
  readonly row: HTMLTableRowElement;
}

const SPAN_MS = 300_000;
const TIMEOUT_MS = 3_000;
const SVG = 'http://www.w3.org/2000/svg';
/** A line fills its height only with this many jobs, so that one job does not look like a flood. */
const SCALE_MIN = 10;

/** Shows the lengths of the sites' job queues, and how they have changed since the page was opened. */
export class QueuesView {
  readonly #access: Access;
  readonly #sites: RedisSites;
  readonly #open: (key: string) => void;
  #shown = new Map<string, ShownQueue>();
  #isAsking = false;

  constructor(access: Access, sites: RedisSites, open: (key: string) => void) {
    this.#access = access;
    this.#sites = sites;
    this.#open = open;
  }

  async refresh(): Promise<void> {
    if (this.#isAsking) return;
    this.#isAsking = true;
    const note = byId('p', 'queues-note');
    const prefixes = [...this.#sites.prefixes].flatMap((site) => this.#access.allowedPrefixes(site));
    try {
      const answers = await Promise.all(
        prefixes.map((prefix) =>
          this.#access.document<QueuesDocument>(`/queues${queryOf({ prefix })}`, { totalMs: TIMEOUT_MS }),
        ),
      );
      this.#show(answers.flatMap(({ queues }) => queues));
      say(note, answers.some(({ isSearching }) => isSearching) ? 'The node is looking for more.' : '');
    } catch (error) {
      this.#access.report(note, error);
    } finally {
      this.#isAsking = false;
    }
  }

  /** Empties the panel, because another token may read other keys. */
  clear(): void {
    this.#show([]);
  }

  #show(queues: readonly QueueLength[]): void {
    const databases = new Set(queues.map(({ key }) => this.#sites.databaseOf(key)?.prefix ?? ''));
    const sharedLength = databases.size === 1 ? [...databases][0]!.length : 0;
    this.#shown = new Map(
      queues.map((queue) => [queue.key, this.#withSample(queue, queue.key.slice(sharedLength))]),
    );
    // Rows move only when a queue begins or ceases to grow, so that a click finds its row.
    const rank = ({ trend }: ShownQueue): number => (trend?.direction === 'growing' ? 0 : 1);
    const sorted = [...this.#shown.values()].sort(
      (one, other) => rank(one) - rank(other) || one.key.localeCompare(other.key),
    );
    sorted.forEach(paint);
    placeRows(
      byId('tbody', 'queues'),
      sorted.map(({ row }) => row),
    );
    byId('section', 'queues-panel').hidden = sorted.length === 0;
  }

  #withSample({ key, length }: QueueLength, label: string): ShownQueue {
    const timeMs = Date.now();
    const known = this.#shown.get(key);
    const earlier = known?.samples.filter((sample) => sample.timeMs > timeMs - SPAN_MS) ?? [];
    const samples = [...earlier, { timeMs, length }];
    const row = known?.label === label ? known.row : this.#createRow(key, label);
    return { key, label, samples, trend: trendOf(samples), row };
  }

  #createRow(key: string, label: string): HTMLTableRowElement {
    const chart = document.createElementNS(SVG, 'svg');
    chart.setAttribute('viewBox', '0 0 1 1');
    chart.setAttribute('preserveAspectRatio', 'none');
    chart.ariaHidden = 'true';
    chart.append(document.createElementNS(SVG, 'polyline'));
    const name = shortLink({ name: key, label }, addressOfKey(key), () => this.#open(key));
    return element('tr', {}, ...[name, '', chart, ''].map((content) => element('td', {}, content)));
  }
}

function paint({ row, samples, trend }: ShownQueue): void {
  row.className = trend?.direction ?? '';
  say(row.cells[1]!, digits(samples.at(-1)!.length));
  row.querySelector('polyline')!.setAttribute('points', pointsOf(samples));
  say(row.cells[3]!, describe(trend));
}

/** Fits the samples into a square with sides of 1. */
function pointsOf(samples: readonly LengthSample[]): string {
  const fromMs = samples[0]!.timeMs;
  const spanMs = Math.max(1, samples.at(-1)!.timeMs - fromMs);
  const lengths = samples.map(({ length }) => length);
  const lowest = Math.min(...lengths);
  const range = Math.max(SCALE_MIN, Math.max(...lengths) - lowest);
  return samples
    .map(({ timeMs, length }) => `${(timeMs - fromMs) / spanMs},${1 - (length - lowest) / range}`)
    .join(' ');
}

function describe(trend: Trend | undefined): string {
  if (trend === undefined) return '–';
  if (trend.direction === 'steady') return 'steady';
  return `${trend.direction === 'growing' ? '+' : '−'}${digits(Math.abs(trend.changePerMinute))}/min`;
}
