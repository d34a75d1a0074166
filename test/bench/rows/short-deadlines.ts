/** Writes keys that expire after two seconds, without a pause, and checks whether their deletion keeps up. */
import { table, whole, withRange } from '../markdown.ts';
import type { Rig } from './rig.ts';
import { type Row, type RowReport, type RowsOptions, atMost } from './row.ts';
import {
  type SustainedFigures,
  conditionsOf,
  durationOf,
  eachRun,
  groupsOf,
  loadsTable,
  longestWaitFinding,
  medianRun,
  writeSessions,
} from './sustained-load.ts';

const DURATION_S = 40;
const TTL_S = 2;

export type ShortDeadlinesRun = SustainedFigures<{ readonly expired: number }>;
type Sample = ShortDeadlinesRun['samples'][number];

export const shortDeadlines: Row = {
  name: 'short-deadlines',
  run: async (rig) => renderShortDeadlines(await measureShortDeadlines(rig), rig.options),
};

export function measureShortDeadlines(rig: Rig): Promise<readonly ShortDeadlinesRun[]> {
  const durationS = durationOf(rig.options, DURATION_S);
  return eachRun(rig.options, async (onStep) => {
    onStep(`keys with ttl=${TTL_S}s for ${durationS} s`);
    const dataDirectory = rig.newPath('short-deadlines');
    const node = await rig.serve({ dataDirectory });
    const load = { url: node.url, store: 'shiplog', durationS, ttlS: TTL_S } as const;
    const figures = await writeSessions(rig, load, async () => ({ expired: await expiredCount(node.url) }));
    await rig.stop(node);
    rig.remove(dataDirectory);
    return figures;
  });
}

async function expiredCount(url: string): Promise<number> {
  const metrics = await (await fetch(`${url}/metrics`)).text();
  const count = /^shiplog_keys_expired_total (\S+)$/m.exec(metrics)?.[1];
  if (count === undefined) throw new Error(`/metrics of ${url} has no shiplog_keys_expired_total`);
  return Number(count);
}

/** The rows are computed, because `shiplog_table_keys` can be minutes old and `/keys` hides expired keys. */
function rowsOf({ written, expired }: Sample): number {
  return Math.max(0, written - expired);
}

export function renderShortDeadlines(runs: readonly ShortDeadlinesRun[], options: RowsOptions): RowReport {
  const peaksS = runs.map(({ samples, writesPerS }) => Math.max(...samples.map(rowsOf)) / writesPerS);
  const typical = medianRun(runs, (run) => run.writesPerS);
  const rows = groupsOf(typical.samples, 10).map((group) => {
    const last = group.at(-1)!;
    return [
      `${last.atS.toFixed(1)} s`,
      whole(last.written),
      whole(last.expired),
      whole(rowsOf(last)),
      (rowsOf(last) / typical.writesPerS).toFixed(1),
    ];
  });
  return {
    findings: [
      {
        what: `most rows in the table, with \`ttl=${TTL_S}s\``,
        measured: `${withRange(peaksS)} s of writes`,
        atLeast: atMost(peaksS, 5, 's of writes'),
        aim: null,
      },
      longestWaitFinding('the longest wait', runs),
    ],
    conditions: conditionsOf(options, DURATION_S),
    text: [
      `Every key is new. The rows in the table are the keys written less those deleted; ${TTL_S} seconds of writes is the least possible.`,
      'The node has one core and the generator another.',
      '',
      ...loadsTable([['Shiplog', runs]]),
      '',
      ...table(['after', 'written', 'deleted', 'rows', 'seconds of writes'], rows),
    ].join('\n'),
  };
}
