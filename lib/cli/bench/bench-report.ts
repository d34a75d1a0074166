/** Describes the result of `shiplog bench` as a JSON document, as table rows and as remarks. */
import type { LagFigures } from '../../tools/load-generator/lag-probe.ts';
import type { LatencyFigures } from '../../tools/load-generator/latency-histogram.ts';
import type { LoadFigures, OperationFigures } from '../../tools/load-generator/load-figures.ts';

export interface BenchDocument {
  readonly url: string;
  readonly connections: number;
  readonly pipeline: number;
  readonly valueBytes: number;
  readonly keys: number;
  readonly readPercent: number;
  /** The fixed rate per second, or null for a closed loop. */
  readonly rate: number | null;
  /** The measured figures, or null if no load was run. */
  readonly load: LoadFigures | null;
  readonly lag: readonly LagFigures[];
  readonly wrote: WroteKeys | null;
  readonly cleaned: { readonly deleted: number; readonly absent: number; readonly failed: number } | null;
  /** The name of the signal that ended the run early, if any. */
  readonly stoppedBy: string | null;
}

/** The keys that the benchmark may have written. It wrote no others. */
export interface WroteKeys {
  /** The first of the numbered keys that the benchmark may have written. Null for a read-only benchmark. */
  readonly firstKey: string | null;
  readonly lastKey: string | null;
  /** The keys that the benchmark wrote to measure replication lag, one for each replica. */
  readonly markers: readonly string[];
}

export const LATENCY_HEADING = ['', 'answered', 'per s', 'p50', 'p90', 'p99', 'p99.9', 'max'] as const;

/**
 * Returns the rows of the latency table: reads, writes and their total. If there were no reads or no writes,
 * that row and the total are omitted.
 */
export function latencyRows(load: LoadFigures): readonly (readonly string[])[] {
  const seconds = load.elapsedMs / 1_000;
  const row = (name: string, { answered, latencyMs }: OperationFigures): readonly string[] => [
    name,
    wholeNumber(answered),
    wholeNumber(seconds > 0 ? answered / seconds : 0),
    ...latencyCells(latencyMs),
  ];
  const kinds = [row('reads', load.reads), row('writes', load.writes)].filter(
    (_, index) => [load.reads, load.writes][index]!.latencyMs !== null,
  );
  return kinds.length === 2 ? [...kinds, row('all', load.all)] : kinds;
}

export const LAG_HEADING = ['lag of', 'samples', 'p50', 'p90', 'p99', 'p99.9', 'max'] as const;

export function lagRow({ replica, samples, lagMs }: LagFigures): readonly string[] {
  return [replica, wholeNumber(samples), ...latencyCells(lagMs)];
}

function latencyCells(figures: LatencyFigures | null): readonly string[] {
  if (figures === null) return ['–', '–', '–', '–', '–'];
  return [figures.p50, figures.p90, figures.p99, figures.p999, figures.max].map(milliseconds);
}

export interface Remark {
  readonly kind: 'note' | 'warning';
  readonly text: string;
}

/**
 * Returns the notes and warnings that go below the result table.
 * @param cpuShare The share of one core that the benchmark process itself used.
 */
export function remarksOnBench(
  { load, lag, rate, wrote, cleaned, stoppedBy }: BenchDocument,
  cpuShare: number,
): readonly Remark[] {
  const remarks: Remark[] = [];
  const note = (text: string): void => void remarks.push({ kind: 'note', text });
  const warn = (text: string): void => void remarks.push({ kind: 'warning', text });
  if (load !== null) {
    note(
      `${wholeNumber(load.requests)} requests in ${(load.elapsedMs / 1_000).toFixed(2)} s: ` +
        `${wholeNumber(load.answered)} answered, ${wholeNumber(load.failed)} failed`,
    );
    if (rate !== null) {
      note(`at ${wholeNumber(rate)} requests/s; latency counts from the moment a request was due`);
    }
    if (load.missing > 0) note(`${wholeNumber(load.missing)} found no such key`);
    for (const [reason, count] of Object.entries(load.errors)) {
      warn(`${wholeNumber(count)} failed: ${reason}`);
    }
    if (load.gaveUp !== null) warn(`gave up: ${load.gaveUp}`);
    if (load.unsent > 0) {
      warn(
        `${wholeNumber(load.unsent)} requests were due but never sent: ` +
          'the connections could not take this rate',
      );
    }
    if (rate === null && load.elapsedMs >= CPU_MEASURED_MS && cpuShare > CPU_SHARE_MAX) {
      warn(
        `the bench itself took ${Math.round(100 * cpuShare)} % of a core: the node may be faster than this`,
      );
    }
  }
  for (const { replica, error } of lag) if (error !== null) warn(`no more lag of ${replica}: ${error}`);
  if (wrote !== null) {
    note(
      `wrote ${[...(wrote.firstKey === null ? [] : [`keys ${wrote.firstKey} to ${wrote.lastKey}`]), ...wrote.markers].join(', ')}, ` +
        'no others',
    );
  }
  if (cleaned !== null) {
    note(`deleted ${wholeNumber(cleaned.deleted)} keys, ${wholeNumber(cleaned.absent)} were not there`);
  }
  if (cleaned !== null && cleaned.failed > 0) {
    warn(`${wholeNumber(cleaned.failed)} keys could not be deleted: run it again with --clean --requests 0`);
  }
  if (stoppedBy !== null) warn(`ended early by ${stoppedBy}`);
  return remarks;
}

const CPU_SHARE_MAX = 0.9;
/** In a shorter run, start-up dominates the benchmark's own CPU use, so the report does not warn of it. */
const CPU_MEASURED_MS = 1_000;

export function wholeNumber(value: number): string {
  return Math.round(value).toLocaleString('en-US');
}

function milliseconds(value: number): string {
  return `${value < 10 ? value.toFixed(2) : value < 100 ? value.toFixed(1) : wholeNumber(value)} ms`;
}
