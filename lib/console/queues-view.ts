import { counted } from '../base/counted.ts';
import { readableDuration } from '../base/readable-units.ts';
import { queryOf } from '../client/calls/calls.ts';
import {
  type Queue,
  type QueuesDocument,
  type Stall,
  backlogOf,
  byUrgency,
  isStuck,
} from '../protocol/queues-document.ts';
import type { Access } from './access.ts';
import { addressOfKey } from './address.ts';
import { digits } from './formats.ts';
import { byId, element, placeRows, say, shortLink, visible } from './page.ts';
import { type LengthSample, type Trend, trendOf } from './queue-trend.ts';
import type { RedisSites } from './redis-sites.ts';

interface ShownQueue {
  readonly queue: Queue;
  readonly label: string;
  readonly samples: readonly LengthSample[];
  readonly trend: Trend | undefined;
  readonly row: HTMLTableRowElement;
}

const SPAN_MS = 300_000;
const TIMEOUT_MS = 3_000;
const POINTING_MS = 3_000;
const SVG = 'http://www.w3.org/2000/svg';
/** A line fills its height only with this many jobs, so that one job does not look like a flood. */
const SCALE_MIN = 10;

/** Shows the sites' job queues with their traffic, and how their lengths have changed since the page was opened. */
export class QueuesView {
  readonly #access: Access;
  readonly #sites: RedisSites;
  readonly #open: (key: string) => void;
  #shown = new Map<string, ShownQueue>();
  #isAsking = false;
  #pointedMs = 0;
  #showsOthers = false;

  constructor(access: Access, sites: RedisSites, open: (key: string) => void) {
    this.#access = access;
    this.#sites = sites;
    this.#open = open;
    byId('tbody', 'queues').addEventListener('pointermove', () => (this.#pointedMs = Date.now()));
    byId('button', 'queues-others').addEventListener('click', () => {
      this.#showsOthers = !this.#showsOthers;
      this.#placeRows();
    });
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
      say(note, remarkOn(answers));
    } catch (error) {
      this.#access.report(note, error);
    } finally {
      this.#isAsking = false;
    }
  }

  #show(queues: readonly Queue[]): void {
    const databases = new Set(queues.map(({ key }) => this.#sites.databaseOf(key)?.prefix ?? ''));
    const sharedLength = databases.size === 1 ? [...databases][0]!.length : 0;
    const shown = queues.map((queue) => this.#withSample(queue, queue.key.slice(sharedLength)));
    const earlierKeys = [...this.#shown.keys()];
    const rankOf = ({ queue }: ShownQueue): number =>
      this.#shown.has(queue.key) ? earlierKeys.indexOf(queue.key) : earlierKeys.length;
    // Rows stay in their places while the pointer moves over them, so that a click finds its row.
    if (Date.now() < this.#pointedMs + POINTING_MS) shown.sort((one, other) => rankOf(one) - rankOf(other));
    else {
      shown.sort(
        (one, other) =>
          Number(isStuck(other.queue)) - Number(isStuck(one.queue)) ||
          Number(isGrowing(other)) - Number(isGrowing(one)) ||
          byUrgency(one.queue, other.queue),
      );
    }
    this.#shown = new Map(shown.map((each) => [each.queue.key, each]));
    shown.forEach(paint);
    this.#placeRows();
    byId('section', 'queues-panel').hidden = shown.length === 0;
  }

  /** Keys that are no queues, such as cache tags, appear only on request. */
  #placeRows(): void {
    const all = [...this.#shown.values()];
    const queues = all.filter(({ queue }) => queue.isQueue !== false);
    placeRows(
      byId('tbody', 'queues'),
      (this.#showsOthers ? all : queues).map(({ row }) => row),
    );
    const button = byId('button', 'queues-others');
    button.hidden = all.length === queues.length;
    say(button, `${this.#showsOthers ? 'Hide' : 'Show'} ${counted(all.length - queues.length, 'other key')}`);
  }

  #withSample(queue: Queue, label: string): ShownQueue {
    const timeMs = Date.now();
    const known = this.#shown.get(queue.key);
    const earlier = known?.samples.filter((sample) => sample.timeMs > timeMs - SPAN_MS) ?? [];
    const samples = [...earlier, { timeMs, length: backlogOf(queue) ?? queue.length }];
    const row = known?.label === label ? known.row : this.#createRow(queue.key, label);
    return { queue, label, samples, trend: trendOf(samples), row };
  }

  #createRow(key: string, label: string): HTMLTableRowElement {
    const chart = document.createElementNS(SVG, 'svg');
    chart.setAttribute('viewBox', '0 0 1 1');
    chart.setAttribute('preserveAspectRatio', 'none');
    chart.ariaHidden = 'true';
    chart.append(document.createElementNS(SVG, 'polyline'));
    const name = shortLink({ name: key, label }, addressOfKey(key), () => this.#open(key));
    const cells = ['', chart, '', '', '', ''].map((content) => element('td', {}, content));
    return element('tr', {}, element('td', {}, name, element('small', {})), ...cells);
  }
}

function remarkOn(answers: readonly QueuesDocument[]): string {
  if (answers.some(({ isSearching }) => isSearching)) return 'The node is looking for more.';
  const isOnReplica = answers.some(({ queues }) => queues.some(({ traffic }) => traffic === undefined));
  return isOnReplica
    ? "The primary's console also shows which queues are stuck, what enters and leaves, and how many workers wait."
    : '';
}

function hasBacklog(queue: Queue): boolean {
  return backlogOf(queue) !== undefined;
}

function isGrowing({ queue, trend }: ShownQueue): boolean {
  return hasBacklog(queue) && trend?.direction === 'growing';
}

function paint({ queue, row, samples, trend }: ShownQueue): void {
  const { length, groups = [], traffic } = queue;
  const isOnlyLog = queue.type === 'stream' && groups.length === 0;
  row.className = hasBacklog(queue) ? (trend?.direction ?? '') : 'record';
  row.classList.toggle('stuck', isStuck(queue));
  row.querySelector('small')!.textContent = detailsOf(queue).join('\n');
  say(row.cells[1]!, digits(length));
  row.querySelector('polyline')!.setAttribute('points', pointsOf(samples));
  say(row.cells[3]!, isStuck(queue) ? 'stuck' : describe(trend));
  const figures = [
    traffic?.lastMinute.entered,
    isOnlyLog ? undefined : traffic?.lastMinute.left,
    traffic?.waitingCount,
  ];
  for (const [index, figure] of figures.entries()) {
    say(row.cells[4 + index]!, figure === undefined ? '–' : digits(figure));
  }
}

function detailsOf({ groups, stall }: Queue): readonly string[] {
  if (groups === undefined) return describeStall(stall);
  return groups.map((group) =>
    [
      `${visible(group.name)}: lag ${digits(group.lag)}`,
      `${digits(group.pendingCount)} pending`,
      ...describeStall(group.stall),
    ].join(', '),
  );
}

function describeStall(stall: Stall | undefined): readonly string[] {
  return stall?.isStuck === true ? [`no job taken for ${readableDuration(stall.durationMs)}`] : [];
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
