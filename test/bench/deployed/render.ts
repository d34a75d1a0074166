import { MIB } from '../../../lib/base/limits.ts';
import { ms, table, whole, withRange } from '../markdown.ts';
import { PEER, storeLabel } from '../peer.ts';
import { median } from '../statistics.ts';
import { type Chart, renderCharts } from '../svg-chart.ts';
import { type DeployedResult, type Load, type Sample, VALUE_BYTES, WRITER_LOADS } from './measure.ts';
import { SYNC_DELAY_MS } from './slow-sync.ts';

export const CHART_FILE = 'two-disks.svg';

export function renderDeployed({ keys, atRest, samples, slowSamples }: DeployedResult): readonly string[] {
  const idleRows = atRest.map(({ label, coreShare, bytes }) => [
    label,
    `${(100 * coreShare).toFixed(1)} %`,
    `${whole(bytes / MIB)} MiB`,
  ]);
  return [
    `![Writes a second by the number of writers](${CHART_FILE})`,
    '',
    'Each store runs as a primary and a replica, and acknowledges a write only after both servers have fsynced it.',
    '',
    '- Shiplog runs with access tokens and the [ack level](../use/ack-levels.md) `step`, which makes each write wait for the replica.',
    '  Its arbiter and its archive are local directories.',
    `- For ${PEER.name}, each write is a \`SET\` followed by \`WAIT 1 0\`.`,
    '- For PostgreSQL, each write is a prepared upsert, with `synchronous_commit` set to `remote_apply`.',
    '',
    `Each store holds ${whole(keys)} keys, all with the same value of ${VALUE_BYTES} bytes. The servers and the load generator share the same cores and one disk.`,
    'In the rows "a tenth writes", 10 % of the requests are writes, and the others are reads.',
    '',
    ...samplesTable(samples, storeLabel('peer')),
    '',
    ...table(['at rest, both servers empty', 'of one core', 'memory (PSS)'], idleRows),
    ...(slowSamples.length > 0 ? renderSlowSyncs(slowSamples) : []),
  ];
}

function renderSlowSyncs(samples: readonly Sample[]): readonly string[] {
  return [
    '',
    '### On a slower disk',
    '',
    'To imitate a network volume, all servers preload a library, `test/bench/deployed/slow-sync.c`.',
    `The library sleeps ${SYNC_DELAY_MS} ms before each \`fsync\`, \`fdatasync\` and \`O_DSYNC\` write.`,
    '',
    ...samplesTable(samples, storeLabel('peer')),
  ];
}

/** @param baseLabel names the store with which the others are compared. */
export function samplesTable(samples: readonly Sample[], baseLabel: string): readonly string[] {
  const groups = Map.groupBy(samples, ({ load, label }) => `${load.name}: ${label}`);
  const rows = [...groups].map(([name, group]) => {
    const { load, label } = group[0]!;
    const baseRates = ratesOf(samples, load, baseLabel);
    const hasRatio = label !== baseLabel && load.requestsPerS === undefined;
    return [
      name,
      whole(median(group.map(({ rate }) => rate))),
      hasRatio ? withRange(group.map(({ rate }, round) => rate / baseRates[round]!)) : '',
      ms(median(group.map(({ p50Ms }) => p50Ms))),
      ms(median(group.map(({ p99Ms }) => p99Ms))),
      `${whole(median(group.map(({ cpuUs }) => cpuUs)))} µs`,
    ];
  });
  return table(['', 'requests/s', `× ${baseLabel}`, 'p50', 'p99', 'CPU time per request'], rows);
}

export function deployedChart({ samples, slowSamples }: DeployedResult): string {
  const charts = [writersChart('local disk', samples)];
  if (slowSamples.length > 0) {
    charts.push(writersChart(`each sync delayed by ${SYNC_DELAY_MS} ms`, slowSamples));
  }
  return renderCharts(charts);
}

function writersChart(disk: string, samples: readonly Sample[]): Chart {
  const labels = new Set(samples.map(({ label }) => label));
  return {
    title: `Writes that are synced on two servers: ${disk}`,
    note: `Values of ${VALUE_BYTES} bytes. Both servers and the load generator share one machine.`,
    x: { label: 'writers', scale: 'log', ticks: WRITER_LOADS.map(({ connections }) => connections) },
    y: { label: 'writes/s', scale: 'log' },
    series: [...labels].map((label) => ({
      name: label,
      points: WRITER_LOADS.map((load) => ({ x: load.connections, y: median(ratesOf(samples, load, label)) })),
    })),
  };
}

export function ratesOf(samples: readonly Sample[], load: Load, label: string): readonly number[] {
  return samples.filter((sample) => sample.load === load && sample.label === label).map(({ rate }) => rate);
}
