/** What archiving costs SET: the same load on a node with an archive and on a node without one. */
import { type LoadFigures, runLoad } from '../load.ts';
import { ms, table, whole } from '../markdown.ts';
import { cpuSeconds } from '../process-figures.ts';
import { median } from '../statistics.ts';
import { archiveFlags, untilArchived } from './archiving.ts';
import type { Rig } from './rig.ts';
import { type Row, type RowReport, type RowsOptions, ratioFinding } from './row.ts';
import { durationOf } from './sustained-load.ts';

/** The load lasts a whole number of upload intervals, so that it pays for as much log as it writes. */
const DURATION_S = 10;
const ROUNDS_WANTED = 5;
const SETUPS = ['without', 'with'] as const;

type Setup = (typeof SETUPS)[number];

export interface SetFigures extends LoadFigures {
  /** The node's processor time for each write, in all its threads. */
  readonly cpuUs: number;
}

export type ArchiveCostRound = Readonly<Record<Setup, SetFigures>>;

export const archiveCost: Row = {
  name: 'archive-cost',
  run: async (rig) => renderArchiveCost(await measureArchiveCost(rig), rig.options),
};

export async function measureArchiveCost(rig: Rig): Promise<readonly ArchiveCostRound[]> {
  const { runs, onStep } = rig.options;
  const rounds: ArchiveCostRound[] = [];
  for (let count = 1; count <= runs; count += 1) {
    const round: Partial<Record<Setup, SetFigures>> = {};
    for (const setup of count % 2 === 0 ? SETUPS.toReversed() : SETUPS) {
      onStep(`round ${count} of ${runs}: set ${setup} an archive`);
      round[setup] = await measureSets(rig, setup);
    }
    rounds.push(round as ArchiveCostRound);
  }
  return rounds;
}

/** Each load has a node of its own, so that no upload runs during the load of the other setup. */
async function measureSets(rig: Rig, setup: Setup): Promise<SetFigures> {
  const { generator, connections, keys, valueBytes } = rig.options;
  const dataDirectory = rig.newPath('node');
  const archiveDirectory = rig.newPath('archive');
  const flags = setup === 'with' ? archiveFlags(archiveDirectory, rig.options) : [];
  const node = await rig.serve({ dataDirectory, flags });
  if (setup === 'with') await untilArchived(node.url);
  const load = { url: node.url, method: 'set', connections, keys, valueBytes } as const;
  await runLoad(generator, { ...load, seconds: rig.options.seconds });

  const seconds = durationOf(rig.options, DURATION_S);
  const cpuBeforeS = cpuSeconds(node.process.pid);
  const figures = await runLoad(generator, { ...load, seconds });
  const cpuS = cpuSeconds(node.process.pid) - cpuBeforeS;
  // An archive that has failed would cost nothing.
  if (setup === 'with') await untilArchived(node.url);
  await rig.kill(node);
  rig.remove(dataDirectory);
  rig.remove(archiveDirectory);
  return { ...figures, cpuUs: (1e6 * cpuS) / (figures.requestsPerS * seconds) };
}

export function renderArchiveCost(rounds: readonly ArchiveCostRound[], options: RowsOptions): RowReport {
  const { seconds, connections, keys, valueBytes } = options;
  const durationS = durationOf(options, DURATION_S);
  const ratios = rounds.map((round) => round.with.requestsPerS / round.without.requestsPerS);
  const rows = SETUPS.map((setup) => {
    const of = (figure: keyof SetFigures): number => median(rounds.map((round) => round[setup][figure]));
    return [
      `${setup} an archive`,
      whole(of('requestsPerS')),
      ms(of('p50Ms')),
      ms(of('p99Ms')),
      `${of('cpuUs').toFixed(1)} µs`,
    ];
  });
  const method = [
    `${connections} connections overwrite ${whole(keys)} keys with one value of ${valueBytes} bytes, so the log compresses well.`,
    "The archive is a directory on the node's disk. The node has one core, also for archiving, and the generator another.",
    'These figures cover the upload of the log. They do not include snapshots, which are rare.',
  ];
  return {
    findings: [ratioFinding('SET with an archive', ratios, '× without', { atLeast: 0.9, aim: 0.95 })],
    conditions: {
      text: `Medians of ${rounds.length} interleaved rounds of ${durationS} s, each on a new node after ${seconds} s to warm up`,
      isShort: durationS < DURATION_S || rounds.length < ROUNDS_WANTED,
    },
    text: [...method, '', ...table(['', 'requests/s', 'p50', 'p99', 'processor time per write'], rows)].join(
      '\n',
    ),
  };
}
