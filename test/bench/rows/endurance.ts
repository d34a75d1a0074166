/** The load of `sessions` for twenty minutes: how rate, waits, memory and disk change as the table grows. */
import { ms, table, whole } from '../markdown.ts';
import { type Chart, renderChartGrid } from '../svg-chart.ts';
import type { Rig } from './rig.ts';
import type { Row, RowReport, RowsOptions } from './row.ts';
import { type StoreFigures, measureStore } from './sessions.ts';
import { DAY_S, conditionsOf, durationOf, groupsOf, longestWaitFinding, meanRate } from './sustained-load.ts';

const DURATION_S = 1_200;
const MIB = 1024 * 1024;
const PLOT_FILE = 'endurance.svg';

export const endurance: Row = {
  name: 'endurance',
  run: async (rig) => renderEndurance(await measureEndurance(rig), rig.options),
};

export async function measureEndurance(rig: Rig): Promise<StoreFigures> {
  const durationS = durationOf(rig.options, DURATION_S);
  rig.options.onStep?.(`sessions on Shiplog for ${durationS} s`);
  const dataDirectory = rig.newPath('endurance');
  const { url, process } = await rig.serve({ dataDirectory });
  return measureStore(rig, process, dataDirectory, { durationS, ttlS: DAY_S, url, store: 'shiplog' });
}

export function renderEndurance(figures: StoreFigures, options: RowsOptions): RowReport {
  const measured = `${whole(figures.written)} at ${whole(figures.writesPerS)}/s, ${whole(figures.refused)} refused`;
  return {
    findings: [
      { what: 'new keys', measured, atLeast: null, aim: null },
      longestWaitFinding('the longest wait', [figures]),
    ],
    conditions: conditionsOf(options, DURATION_S),
    text: [
      '',
      ...timeTable(figures),
      '',
      `![Rate, longest wait, memory and disk over time](${PLOT_FILE})`,
    ].join('\n'),
    plots: { [PLOT_FILE]: plotOf(figures) },
  };
}

function timeTable({ samples }: StoreFigures): readonly string[] {
  const rows = groupsOf(samples, 10).map((group) => {
    const last = group.at(-1)!;
    return [
      `${last.atS.toFixed(1)} s`,
      whole(meanRate(group)),
      ms(Math.max(...group.map((sample) => sample.longestMs))),
      `${whole(last.memoryBytes / MIB)} MiB`,
      `${whole(last.diskBytes / MIB)} MiB`,
    ];
  });
  return table(['until', 'writes/s', 'longest wait', 'memory', 'disk'], rows);
}

function plotOf({ written, samples }: StoreFigures): string {
  const chart = (
    title: string,
    unit: string,
    valueOf: (sample: StoreFigures['samples'][number]) => number,
  ): Chart => ({
    title,
    note: `${whole(written)} new keys`,
    x: { label: 'seconds', scale: 'linear' },
    y: { label: unit, scale: 'linear' },
    series: [{ name: 'Shiplog', points: samples.map((sample) => ({ x: sample.atS, y: valueOf(sample) })) }],
  });
  return renderChartGrid([
    chart('Rate', 'writes per second', (sample) => sample.writesPerS),
    chart('Longest wait', 'milliseconds', (sample) => sample.longestMs),
    chart('Resident memory', 'MiB', (sample) => sample.memoryBytes / MIB),
    chart('Data directory', 'MiB', (sample) => sample.diskBytes / MIB),
  ]);
}
