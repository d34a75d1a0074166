/** What healthy clients notice of a thousand others that are slow on purpose. */
import { type LoadFigures, runLoad } from '../load.ts';
import { GENERATOR_CORE } from '../bench-process.ts';
import { ms, table, whole, withRange } from '../markdown.ts';
import { median } from '../statistics.ts';
import type { Rig } from './rig.ts';
import { type Row, type RowReport, type RowsOptions, atMost } from './row.ts';

/** So long that slow clients come and are cut while it lasts: bodies after 10 s. */
const LOADS = 5;
/** Of a healthy client, before each request. */
const PAUSE_MS = 1_000;
const TIMES_MAX = 2;
const KINDS = ['heads', 'bodies'] as const;
type SlowKind = (typeof KINDS)[number];

interface FiguresBeside extends LoadFigures {
  /** The most that were there at the same time, looked at every five seconds. */
  readonly slowClientsMax: number;
}

export interface SlowClientsRound extends Readonly<Record<SlowKind, FiguresBeside>> {
  readonly alone: LoadFigures;
}

export const slowClients: Row = {
  name: 'slow-clients',
  run: async (rig) => renderSlowClients(await measureSlowClients(rig), rig.options),
};

export async function measureSlowClients(rig: Rig): Promise<readonly SlowClientsRound[]> {
  const { keys, clients, valueBytes } = rig.options;
  // On all cores: those threads that collect its garbage would otherwise take their time from the one that
  // answers.
  const { url } = await rig.serve({ dataDirectory: await rig.table(keys), core: null });
  const readNowAndThen = (): Promise<LoadFigures> =>
    runLoad('wrk', {
      url,
      method: 'get',
      connections: clients,
      keys,
      valueBytes,
      seconds: LOADS * rig.options.seconds,
      pauseMs: PAUSE_MS,
    });

  return await rig.rounds(async (_count, onStep) => {
    const beside = async (kind: SlowKind): Promise<FiguresBeside> => {
      onStep(`beside ${clients} slow ${kind}`);
      const slow = rig.start(['chrt', '--idle', '0', ...slowCommand(kind, url, clients)], GENERATOR_CORE);
      const figures = await readNowAndThen();
      // On a busy machine they come one by one, and the first are cut before the last are there.
      await slow.said(/connected:.* [1-9]\d*\n|No open connections left/);
      await rig.kill({ process: slow });
      return {
        ...figures,
        slowClientsMax: Math.max(
          0,
          ...[...slow.output.matchAll(/connected:.* (\d+)\n/g)].map(([, count]) => Number(count)),
        ),
      };
    };
    const heads = await beside('heads');
    onStep('healthy clients alone');
    const alone = await readNowAndThen();
    return { heads, alone, bodies: await beside('bodies') };
  });
}

/** As in the examples of its manual, but that all are there after two seconds. */
function slowCommand(kind: SlowKind, url: string, clients: number): readonly string[] {
  const what = { heads: ['-H', '-u', `${url}/get/k`], bodies: ['-B', '-s', '8192', '-u', `${url}/set/slow`] }[
    kind
  ];
  return [
    'slowhttptest',
    ...what,
    '-c',
    String(clients),
    '-r',
    String(Math.ceil(clients / 2)),
    '-i',
    '10',
    '-x',
    '24',
    '-v',
    '1',
  ];
}

export function renderSlowClients(
  rounds: readonly SlowClientsRound[],
  { clients, seconds }: RowsOptions,
): RowReport {
  const of = (figure: (round: SlowClientsRound) => number): number => median(rounds.map(figure));
  const method = [
    `wrk: ${whole(clients)} healthy clients read a key once in a second each, ` +
      `for ${LOADS * seconds} s: alone, and beside as many of slowhttptest (\`-H\` or \`-B\`, ` +
      `\`-i 10 -x 24\`), which come in the first two seconds and are cut.`,
    'Both share core 1; the slow clients run there only when nobody else wants to. ' +
      'The node may use both cores.',
  ];
  const rowOf = (
    name: string,
    figuresOf: (round: SlowClientsRound) => LoadFigures & Partial<FiguresBeside>,
  ): readonly string[] => [
    name,
    whole(of((round) => figuresOf(round).slowClientsMax ?? 0)),
    whole(of((round) => figuresOf(round).requestsPerS)),
    ms(of((round) => figuresOf(round).p50Ms)),
    ms(of((round) => figuresOf(round).p99Ms)),
  ];
  return {
    findings: KINDS.map((kind) => {
      const times = rounds.map((round) => round[kind].p99Ms / round.alone.p99Ms);
      return {
        what: `p99 of healthy clients beside ${whole(clients)} slow ${kind}`,
        measured: `${withRange(times)} × alone`,
        atLeast: atMost(times, TIMES_MAX, '× alone'),
        aim: null,
      };
    }),
    text: [
      ...method,
      '',
      ...table(
        ['', 'slow clients at once', 'requests/s', 'p50', 'p99'],
        [
          rowOf('alone', ({ alone }) => alone),
          ...KINDS.map((kind) => rowOf(`slow ${kind}`, (round) => round[kind])),
        ],
      ),
    ].join('\n'),
  };
}
