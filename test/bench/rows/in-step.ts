/** What it costs that replicas are in step: for one write, for reads, and while a node comes or goes. */
import { setTimeout as wait } from 'node:timers/promises';
import { fill } from '../generated-load.ts';
import { ms, table, whole, withRange } from '../markdown.ts';
import { median } from '../statistics.ts';
import { CALLS, type Call, loadByWrk } from './calls.ts';
import { type Rig, type RunningNode, until } from './rig.ts';
import { type Row, type RowReport, type RowsOptions, atMost, ratioFinding } from './row.ts';

const [GET, SET] = CALLS as readonly [Call, Call];
const IN_STEP = ['--ack-default', 'step'];
const POLL_MS = 20;
const DISTURBANCES = [
  'a replica is killed',
  'a replica freezes',
  'a replica restarts',
  'a switchover',
] as const;

/** Requests a second. */
type Speeds = Readonly<Record<'setLocal' | 'setStep' | 'getPlain' | 'getInStep', number>>;
/** The longest write, in ms. */
type Pauses = Readonly<Record<(typeof DISTURBANCES)[number], number>>;

export interface InStepResult {
  readonly speeds: readonly Speeds[];
  readonly pauses: readonly Pauses[];
}

export const inStep: Row = {
  name: 'in-step',
  run: async (rig) => renderInStep(await measureInStep(rig), rig.options),
};

export async function measureInStep(rig: Rig): Promise<InStepResult> {
  const [primary, replica] = await startPair(rig, IN_STEP);
  const [, plainReplica] = await startPair(rig, []);
  await untilInStep(replica);
  const loads = [
    ['setLocal', primary, { ...SET, path: `${SET.path}?ack=local` }, 1],
    ['setStep', primary, SET, 1],
    ['getPlain', plainReplica, GET, rig.options.connections],
    ['getInStep', replica, GET, rig.options.connections],
  ] as const;
  const speeds = await rig.rounds(async (count, onStep) => {
    const figures: Record<string, number> = {};
    for (const [name, { url }, call, connections] of count % 2 === 0 ? loads.toReversed() : loads) {
      onStep(name);
      const { requests, seconds } = await loadByWrk(url, call, { ...rig.options, connections });
      figures[name] = requests / seconds;
    }
    return figures as Speeds;
  });
  return { speeds, pauses: await measurePauses(rig, primary, replica) };
}

async function startPair(rig: Rig, flags: readonly string[]): Promise<readonly [RunningNode, RunningNode]> {
  const primary = await rig.serve({ dataDirectory: rig.newPath('primary'), core: null, flags });
  await fill(primary.url, rig.options);
  return [
    primary,
    await rig.serve({
      dataDirectory: rig.newPath('replica'),
      core: null,
      flags: [...flags, '--follow', primary.url],
    }),
  ];
}

async function measurePauses(
  rig: Rig,
  primary: RunningNode,
  replica: RunningNode,
): Promise<readonly Pauses[]> {
  const options = {
    dataDirectory: rig.newPath('third'),
    core: null,
    flags: [...IN_STEP, '--follow', primary.url],
  };
  let third = await rig.serve(options);
  const untilAllInStep = (): Promise<unknown> => Promise.all([primary, replica, third].map(untilInStep));
  const restartAfter = async (ending: Promise<void>): Promise<void> => {
    await ending;
    third = await rig.serve(options);
  };
  const disturb: Readonly<Record<keyof Pauses, () => Promise<void>>> = {
    'a replica is killed': () => restartAfter(rig.kill(third)),
    'a replica freezes': async () => {
      process.kill(third.process.pid, 'SIGSTOP');
      await wait(rig.options.seconds * 1_000);
      process.kill(third.process.pid, 'SIGCONT');
    },
    'a replica restarts': () => restartAfter(rig.stop(third)),
    'a switchover': async () => {
      for (const target of [replica, primary]) await promote(target).then(untilAllInStep);
    },
  };
  await untilAllInStep();
  return rig.rounds(async (_count, onStep) => {
    const pauses: Record<string, number> = {};
    for (const name of DISTURBANCES) {
      onStep(name);
      pauses[name] = await longestWriteMs(primary.url, disturb[name]().then(untilAllInStep));
    }
    return pauses as Pauses;
  });
}

/**
 * Writes one key again and again until `disturbance` is over.
 * @throws Error where a write fails.
 */
async function longestWriteMs(url: string, disturbance: Promise<unknown>): Promise<number> {
  let isOver = false;
  let longestMs = 0;
  const write = async (): Promise<void> => {
    while (!isOver) {
      const startMs = performance.now();
      const response = await fetch(`${url}/set/paused`, { method: 'POST', body: 'v' });
      const text = await response.text();
      if (!response.ok) throw new Error(`a write was answered with ${response.status}: ${text}`);
      longestMs = Math.max(longestMs, performance.now() - startMs);
    }
  };
  await Promise.all([write(), disturbance.finally(() => (isOver = true))]);
  return longestMs;
}

/** Asks again after a refusal: on a busy machine, the target can take a slow primary for unreachable. */
async function promote({ url }: RunningNode): Promise<void> {
  const isPromoted = async (): Promise<boolean> => {
    const said = await (await fetch(`${url}/promote`, { method: 'POST' })).text();
    if (said.includes('"type":"promoted"')) return true;
    if (said.includes('"code":"promotion-refused"')) return false;
    throw new Error(`${url} was not promoted: ${said}`);
  };
  await until(isPromoted, POLL_MS, `${url} still refuses its promotion`);
}

function untilInStep({ url }: RunningNode): Promise<void> {
  return until(
    async () => (await fetch(`${url}/readyz?step`, { method: 'HEAD' })).ok,
    POLL_MS,
    `${url} is not in step`,
  );
}

export function renderInStep({ speeds, pauses }: InStepResult, { connections }: RowsOptions): RowReport {
  const slower = speeds.map(({ setLocal, setStep }) => setLocal / setStep);
  const of = (name: keyof Speeds): number => median(speeds.map((round) => round[name]));
  const findings = [
    {
      what: 'latency of SET at `ack=step`, one connection',
      measured: `${withRange(slower)} × \`ack=local\``,
      atLeast: atMost(slower, 2, '×'),
      aim: null,
    },
    ratioFinding(
      'GET on a replica in step',
      speeds.map(({ getInStep, getPlain }) => getInStep / getPlain),
      '× without steps',
      { atLeast: 0.95, aim: 1 },
    ),
    ...DISTURBANCES.map((name) => {
      const seconds = pauses.map((round) => round[name] / 1_000);
      return {
        what: `the longest write: ${name}`,
        measured: `${withRange(seconds)} s`,
        atLeast: atMost(seconds, 1, 's'),
        aim: null,
      };
    }),
  ];
  const method =
    `wrk; reads with ${connections} connections. Both kinds of SET go to the same primary, ` +
    'which has one replica. For the pauses it has two, ' +
    'and one client writes without rest until all nodes are in step again. The nodes are not pinned.';
  const rows = [
    ['mean time of a SET', ms(1_000 / of('setLocal')), ms(1_000 / of('setStep'))],
    ['GETs/s on a replica', whole(of('getPlain')), whole(of('getInStep'))],
  ];
  return { findings, text: [method, '', ...table(['', 'without waiting', 'in step'], rows)].join('\n') };
}
