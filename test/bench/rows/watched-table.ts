/**
 * What a table that is watched costs writes: SET on a node that watches nothing, on one that keeps its
 * rolling digest, as every node does, and on one that reads through log and table all the time, which others
 * do every six hours.
 */
import { type LoadFigures, runLoad } from '../load.ts';
import { ms, table, whole, withRange } from '../markdown.ts';
import { median } from '../statistics.ts';
import { tableRead } from './node-status.ts';
import { cpuSeconds } from '../process-figures.ts';
import type { Rig } from './rig.ts';
import type { Finding, Row, RowReport, RowsOptions } from './row.ts';

/** Of `keys`: a pass takes some seconds. */
const TABLE = 10;

const WATCHES = {
  nothing: ['--scrub-interval-ms', '0'],
  digest: [],
  'digest and passes': ['--scrub-interval-ms', '1ms'],
} as const;
type Watch = keyof typeof WATCHES;

interface WatchedLoad extends LoadFigures {
  /** Processor time of the node, all threads. */
  readonly cpuUsPerWrite: number;
}

export type WatchedTableRound = Readonly<Record<Watch, WatchedLoad>>;

export const watchedTable: Row = {
  name: 'watched-table',
  run: async (rig) => renderWatchedTable(await measureWatchedTable(rig), rig.options),
};

export async function measureWatchedTable(rig: Rig): Promise<readonly WatchedTableRound[]> {
  const dataDirectory = await rig.table(TABLE * rig.options.keys);
  return await rig.rounds(async (_count, onStep) => {
    const figures: Partial<Record<Watch, WatchedLoad>> = {};
    for (const watch of Object.keys(WATCHES) as Watch[]) {
      onStep(`set while the node watches ${watch}`);
      figures[watch] = await writeTo(rig, dataDirectory, watch);
    }
    return figures as WatchedTableRound;
  });
}

async function writeTo(rig: Rig, dataDirectory: string, watch: Watch): Promise<WatchedLoad> {
  const { keys, connections, valueBytes, seconds, generator } = rig.options;
  const node = await rig.serve({ dataDirectory, flags: WATCHES[watch] });
  // The digest begins with a pass through the table, which must not fall into the load.
  if (watch !== 'nothing') await tableRead(node.url);
  const before = cpuSeconds(node.process.pid);
  const load = await runLoad(generator, {
    url: node.url,
    method: 'set',
    connections,
    keys: TABLE * keys,
    valueBytes,
    seconds,
  });
  const cpuUsPerWrite = ((cpuSeconds(node.process.pid) - before) * 1e6) / (load.requestsPerS * seconds);
  await rig.stop(node);
  return { ...load, cpuUsPerWrite };
}

export function renderWatchedTable(
  rounds: readonly WatchedTableRound[],
  { keys, generator, connections }: RowsOptions,
): RowReport {
  const of = (watch: Watch, figure: keyof WatchedLoad): number =>
    median(rounds.map((round) => round[watch][figure]));
  const rows = (Object.keys(WATCHES) as Watch[]).map((watch) => [
    watch,
    whole(of(watch, 'requestsPerS')),
    ms(of(watch, 'p50Ms')),
    ms(of(watch, 'p99Ms')),
    `${of(watch, 'cpuUsPerWrite').toFixed(1)} µs`,
  ]);
  const method =
    `SET by ${generator}, ${connections} connections, ${whole(TABLE * keys)} keys. ` +
    'Each node starts anew; a digest begins with a pass, which is over before the load. ' +
    'The node has one core for all of its threads, so whatever the watch does is taken from writes.';
  return {
    findings: [
      findingOf('SET while the table has a rolling digest', 'digest', rounds),
      findingOf('SET while log and table are also read through without a rest', 'digest and passes', rounds),
    ],
    text: [
      method,
      '',
      ...table(['watched by', 'writes/s', 'p50', 'p99', 'processor time per write'], rows),
    ].join('\n'),
  };
}

function findingOf(what: string, watch: Watch, rounds: readonly WatchedTableRound[]): Finding {
  return {
    what,
    measured:
      `${withRange(rounds.map((round) => round[watch].requestsPerS / round.nothing.requestsPerS))} × ` +
      'without any',
    atLeast: null,
    aim: null,
  };
}
