import { MIB } from '../../../lib/base/limits.ts';
import { ms, table, whole, withRange } from '../markdown.ts';
import { storeLabel } from '../peer.ts';
import { median } from '../statistics.ts';
import { type Chart, renderCharts } from '../svg-chart.ts';
import {
  type DeployedResult,
  type Load,
  type Sample,
  TLS_READ_FACTOR,
  VALUE_BYTES,
  WRITER_LOADS,
} from './measure.ts';
import { SYNC_DELAY_MS } from './slow-sync.ts';

export const CHART_FILE = 'two-disks.svg';
export const KVROCKS_NOTE = "Kvrocks' writes wait for one disk, because it replicates them after its reply.";

export function renderDeployed({
  keys,
  atRest,
  samples,
  tlsSamples,
  slowSamples,
}: DeployedResult): readonly string[] {
  const idleRows = atRest.map(({ label, coreShare, bytes }) => [
    label,
    `${(100 * coreShare).toFixed(1)} %`,
    `${whole(bytes / MIB)} MiB`,
  ]);
  return [
    `![Writes a second by the number of writers](${CHART_FILE})`,
    '',
    `[The stores](benchmark-method.md#the-stores) run without TLS. Each holds ${whole(keys)} keys, all with the same value of ${VALUE_BYTES} bytes.`,
    'In the rows "a tenth writes", 10 % of the requests are writes, and the others are reads.',
    'In the rows "JavaScript client", one process calls `set` of [the client](../use/client.md), which sends an idempotency key with each write.',
    KVROCKS_NOTE,
    '',
    ...samplesTable(samples, storeLabel('peer')),
    '',
    ...table(['at rest, all servers empty', 'of one core', 'memory (PSS)'], idleRows),
    '',
    '### With TLS',
    '',
    'Both clients and replication use TLS, as after `shiplog init`. Webdis serves no HTTPS, and the load generator has no TLS for PostgreSQL.',
    `The rounds of 64 readers last ${TLS_READ_FACTOR} times as long as the others, so that the handshakes don't decide them.`,
    '',
    ...samplesTable(tlsSamples, storeLabel('peer')),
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
    'No store uses TLS. etcd is missing, because Go makes its system calls without the C library.',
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
    const hasRatio = label !== baseLabel && load.requestsPerS === undefined && baseRates.length > 0;
    return [
      name,
      whole(median(group.map(({ rate }) => rate))),
      hasRatio ? withRange(group.map(({ rate }, round) => rate / baseRates[round]!)) : '',
      ms(median(group.map(({ p50Ms }) => p50Ms))),
      ms(median(group.map(({ p99Ms }) => p99Ms))),
      `${whole(median(group.map(({ cpuUs }) => cpuUs)))} µs`,
      `${whole(100 * median(group.map(({ cpuShare }) => cpuShare)))} %`,
    ];
  });
  return table(['', 'requests/s', `× ${baseLabel}`, 'p50', 'p99', 'CPU time per request', 'generator'], rows);
}

export function deployedChart({ samples, slowSamples }: DeployedResult): string {
  const charts = [writersChart('local disk', samples)];
  if (slowSamples.length > 0) {
    charts.push(writersChart(`each sync delayed by ${SYNC_DELAY_MS} ms`, slowSamples));
  }
  return renderCharts(charts);
}

function writersChart(disk: string, samples: readonly Sample[]): Chart {
  // Both charts show the stores that run on both disks.
  const labels = new Set(
    samples.map(({ label }) => label).filter((label) => !/^(gateway|etcd|Kvrocks)/.test(label)),
  );
  return {
    title: `Writes without TLS: ${disk}`,
    note: `Values of ${VALUE_BYTES} bytes. The servers and the load generator share one machine.`,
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
