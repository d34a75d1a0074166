/**
 * What the rows with a sustained load share: the generator's process, samples over time, and their report.
 */
import { join } from 'node:path';
import type { LatencyFigures } from '../../../lib/cli/bench/latency-histogram.ts';
import { GENERATOR_CORE } from '../bench-process.ts';
import { ms, table, whole, withRange } from '../markdown.ts';
import type { StoreName } from '../peer.ts';
import { eachRound } from '../rounds.ts';
import { median } from '../statistics.ts';
import type { Rig } from './rig.ts';
import { type Finding, type RowReport, type RowsOptions, atMost } from './row.ts';
import { SESSION_VALUE } from './session-keys.ts';

export const DAY_S = 86_400;

export interface SessionLoad {
  readonly url: string;
  readonly store: StoreName;
  readonly connections: number;
  readonly durationS: number;
  readonly ttlS: number;
  /** Ends the load before `durationS`, after this many writes. */
  readonly writesMax?: number;
  /** A fixed rate. Without it, each connection writes as soon as its previous write is answered. */
  readonly writesPerS?: number;
  /** Overwrites keys at random among this many. Without it, every key is new. */
  readonly overwriteKeys?: number;
}

/** One interval of a load. A wait belongs to the interval in which it ends. */
export interface WriterSample {
  readonly atS: number;
  /** The writes acknowledged since the start of the load. */
  readonly written: number;
  readonly writesPerS: number;
  readonly longestMs: number;
}

export interface WriterFigures {
  readonly written: number;
  readonly refused: number;
  readonly writesPerS: number;
  readonly latencyMs: LatencyFigures;
  /** The share of its core that the generator took. Near 1, the server is faster than the figures. */
  readonly cpuShare: number;
}

export interface SustainedFigures<Observed = unknown> extends WriterFigures {
  readonly samples: readonly (WriterSample & Observed)[];
}

/**
 * Runs a load from the generator's core.
 * @param observe is called after each interval; its result becomes part of that interval's sample.
 */
export async function writeSessions<Observed extends object>(
  rig: Rig,
  load: Omit<SessionLoad, 'connections'>,
  observe: () => Observed | Promise<Observed>,
): Promise<SustainedFigures<Observed>> {
  const argument = JSON.stringify({ ...load, connections: rig.options.connections });
  const writer = rig.start(
    [process.execPath, join(import.meta.dirname, 'session-writer.ts'), argument],
    GENERATOR_CORE,
  );
  const samples: (WriterSample & Observed)[] = [];
  for (;;) {
    const [, sample] = await writer.said(new RegExp(`^(?:SAMPLE ${samples.length} (.*)|RESULT .*)\\n`, 'm'));
    if (sample === undefined) return { ...(await writer.result<WriterFigures>()), samples };
    samples.push({ ...(JSON.parse(sample) as WriterSample), ...(await observe()) });
  }
}

/** Repeats a measurement `sustained.runs` times. These loads are long enough to need no warm-up. */
export function eachRun<Result>(
  { sustained, onStep }: RowsOptions,
  run: (onStep: (step: string) => void) => Promise<Result>,
): Promise<readonly Result[]> {
  return eachRound({ runs: sustained?.runs ?? 1, warmUp: false, onStep }, (_count, step) => run(step));
}

export function durationOf({ sustained }: RowsOptions, defaultS: number): number {
  return sustained?.durationS ?? defaultS;
}

export function conditionsOf(options: RowsOptions, defaultS: number): NonNullable<RowReport['conditions']> {
  const runs = options.sustained?.runs ?? 1;
  const durationS = durationOf(options, defaultS);
  return {
    text:
      `${runs === 1 ? 'One run' : `Medians of ${runs} runs`} of ${durationS} s on ${options.connections} connections. ` +
      `Each write to Shiplog has a random key, ${SESSION_VALUE.length} bytes, a \`ttl\` and an idempotency key`,
    isShort: durationS < defaultS,
  };
}

export function longestWaitFinding(what: string, runs: readonly WriterFigures[]): Finding {
  const longestS = runs.map(({ latencyMs }) => latencyMs.max / 1_000);
  return {
    what,
    measured: `${withRange(longestS)} s`,
    atLeast: atMost(longestS, 0.25, 's'),
    aim: atMost(longestS, 0.05, 's'),
  };
}

/** Returns a table with one line for each named load. Refusals are summed; all other figures are medians. */
export function loadsTable(
  loads: readonly (readonly [string, readonly WriterFigures[]])[],
): readonly string[] {
  const rows = loads.map(([name, runs]) => [
    name,
    whole(median(runs.map((run) => run.written))),
    whole(median(runs.map((run) => run.writesPerS))),
    ...(['p50', 'p99', 'max'] as const).map((rank) => ms(median(runs.map((run) => run.latencyMs[rank])))),
    whole(runs.reduce((sum, run) => sum + run.refused, 0)),
    `${Math.round(100 * median(runs.map((run) => run.cpuShare)))} %`,
  ]);
  return table(['', 'writes', 'writes/s', 'p50', 'p99', 'longest wait', 'refused', "generator's core"], rows);
}

/** Returns the run with the median rate, whose samples stand for all runs. */
export function medianRun<Run>(runs: readonly Run[], rateOf: (run: Run) => number): Run {
  return runs.toSorted((a, b) => rateOf(a) - rateOf(b))[(runs.length - 1) >> 1]!;
}

/** Splits samples into at most `count` consecutive groups of nearly equal size. */
export function groupsOf<Sample>(samples: readonly Sample[], count: number): readonly (readonly Sample[])[] {
  const startOf = (group: number): number => Math.floor((group * samples.length) / count);
  return Array.from({ length: count }, (_, group) =>
    samples.slice(startOf(group), startOf(group + 1)),
  ).filter((group) => group.length > 0);
}

export function meanRate(samples: readonly WriterSample[]): number {
  return samples.reduce((sum, sample) => sum + sample.writesPerS, 0) / samples.length;
}
