/**
 * Every data call beside the plain read or write of the same round, by requests and by the processor time
 * that the node takes for each.
 */
import { join } from 'node:path';
import { keyAt } from '../../../lib/cli/bench/protocol.ts';
import { fill } from '../generated-load.ts';
import { table, whole } from '../markdown.ts';
import { restAfterWrites } from '../rounds.ts';
import { median } from '../statistics.ts';
import { cpuSeconds } from '../process-figures.ts';
import { runWrk } from '../wrk.ts';
import type { Rig, RunningNode } from './rig.ts';
import { type Row, type RowReport, type RowsOptions, ratioFinding } from './row.ts';

export interface Call {
  readonly name: string;
  readonly method: string;
  readonly path: string;
  readonly body?: string;
  readonly headers?: Readonly<Record<string, string>>;
  /** What it is answered with; default: 200. */
  readonly status?: number;
  /** The call that it is compared with; undefined for those themselves. */
  readonly plain?: string;
  /**
   * It is measured, and so is its plain call, while a replica follows on the same cores; `replica`: it goes
   * there.
   */
  readonly withReplica?: 'primary' | 'replica';
  /** In one request. */
  readonly keys?: number;
  readonly atLeast?: number;
  readonly aim?: number;
}

const TEXT = { 'Content-Type': 'text/plain' };
const JSON_TYPE = { 'Content-Type': 'application/json' };
const VALUE = 'v'.repeat(32);
const TEN = Array.from({ length: 10 }, (_, index) => `bench:0000000${index}`);

export const GET: Call = { name: 'GET', method: 'GET', path: '/get/{}' };
export const SET: Call = { name: 'SET', method: 'POST', path: '/set/{}', headers: TEXT, body: VALUE };

/** Each stands near the call that it is compared with. */
export const CALLS: readonly Call[] = [
  {
    name: 'GET as JSON',
    plain: 'GET',
    method: 'GET',
    path: '/get/{}',
    headers: { Accept: 'application/json' },
  },
  { name: 'GET with `min`', plain: 'GET', method: 'GET', path: '/get/{}?min=0.0000-0' },
  {
    name: 'GET with `If-None-Match`',
    plain: 'GET',
    method: 'GET',
    path: '/get/{}',
    headers: { 'If-None-Match': '"1.0000-1"' },
  },
  GET,
  { name: 'GET of an escaped key', plain: 'GET', method: 'GET', path: '/get/{escaped}' },
  { name: 'GET of a missing key', plain: 'GET', method: 'GET', path: '/get/none{}', status: 404 },
  {
    name: '`/mget` of 10, by keys',
    plain: 'GET',
    keys: 10,
    atLeast: 3,
    aim: 5,
    method: 'POST',
    path: '/mget',
    headers: JSON_TYPE,
    body: JSON.stringify({ keys: TEN }),
  },
  {
    name: 'SET as JSON',
    plain: 'SET',
    method: 'POST',
    path: '/set/{}',
    headers: { ...JSON_TYPE, Accept: 'application/json' },
    body: `"${VALUE}"`,
  },
  {
    name: 'SET with `If-Match`',
    plain: 'SET',
    method: 'POST',
    path: '/set/{}',
    headers: { ...TEXT, 'If-Match': '*' },
    body: VALUE,
  },
  {
    name: 'SET refused by `If-None-Match`',
    plain: 'SET',
    method: 'POST',
    path: '/set/{}',
    headers: { ...TEXT, 'If-None-Match': '*' },
    body: VALUE,
    status: 412,
  },
  { ...SET, name: 'SET of 1 to 64 bytes', plain: 'SET', body: '{value}' },
  SET,
  {
    name: 'SET with `ttl`',
    plain: 'SET',
    atLeast: 0.9,
    method: 'POST',
    path: '/set/{}?ttl=1h',
    headers: TEXT,
    body: VALUE,
  },
  {
    name: '`/batch` of 10, by keys',
    plain: 'SET',
    keys: 10,
    atLeast: 4,
    aim: 6,
    method: 'POST',
    path: '/batch',
    headers: JSON_TYPE,
    body: JSON.stringify({ operations: TEN.map((set) => ({ set, value: VALUE })) }),
  },
  { name: '`/touch`', plain: 'SET', method: 'POST', path: '/touch/{}?ttl=never' },
  { name: '`/incr`', plain: 'SET', method: 'POST', path: '/incr/count-{}' },
  { name: 'DELETE of missing keys', plain: 'SET', method: 'DELETE', path: '/del/none{}', status: 404 },
  { ...GET, name: 'GET on a replica', plain: 'GET, with a replica', withReplica: 'replica' },
  { ...GET, name: 'GET, with a replica', withReplica: 'primary' },
  {
    ...GET,
    name: 'GET as JSON on a replica',
    plain: 'GET, with a replica',
    withReplica: 'replica',
    headers: { Accept: 'application/json' },
  },
  { ...SET, name: 'SET, with a replica', withReplica: 'primary' },
  {
    ...SET,
    name: 'SET through a replica',
    plain: 'SET, with a replica',
    withReplica: 'replica',
    atLeast: 0.5,
    aim: 0.8,
  },
];

export interface CallFigures {
  readonly requestsPerS: number;
  /** Of the node, for each request. */
  readonly cpuUs: number;
}
export type CallsRound = ReadonlyMap<string, CallFigures>;

export const calls: Row = {
  name: 'calls',
  run: async (rig) => renderCalls(await measureCalls(rig), rig.options),
};

export async function measureCalls(rig: Rig): Promise<readonly CallsRound[]> {
  const alone = await rig.serve({ dataDirectory: rig.newPath('calls') });
  const primary = await rig.serve({ dataDirectory: rig.newPath('primary'), core: null });
  for (const { url } of [alone, primary]) await fill(url, rig.options);
  const nodes = {
    alone,
    primary,
    replica: await rig.serve({
      dataDirectory: rig.newPath('replica'),
      core: null,
      flags: ['--follow', primary.url],
    }),
  };
  for (const call of CALLS) await checkStatus(nodes[call.withReplica ?? 'alone'].url, call);
  return await rig.rounds(async (_count, onStep) => {
    const figures = new Map<string, CallFigures>();
    for (const call of CALLS) {
      onStep(call.name);
      figures.set(call.name, await load(nodes[call.withReplica ?? 'alone'], call, rig.options));
    }
    return figures;
  });
}

/** wrk counts answers, whatever they say. */
export async function checkStatus(
  url: string,
  { name, method, path, body, headers = {}, status = 200 }: Call,
): Promise<void> {
  const target = path.replace('{}', keyAt(0)).replace('{escaped}', keyAt(0).replace(':', '%3A'));
  const answer = await fetch(`${url}${target}`, { method, headers, ...(body !== undefined && { body }) });
  const text = await answer.text();
  if (answer.status !== status) {
    throw new Error(`${name} is answered with ${answer.status}, expected ${status}: ${text}`);
  }
}

async function load({ url, process }: RunningNode, call: Call, options: RowsOptions): Promise<CallFigures> {
  const before = cpuSeconds(process.pid);
  const { requests, seconds } = await loadByWrk(url, call, options);
  // What writes leave to SQLite counts for them.
  if (call.method !== 'GET' && call.path !== '/mget') await restAfterWrites(options.seconds);
  return { requestsPerS: requests / seconds, cpuUs: ((cpuSeconds(process.pid) - before) / requests) * 1e6 };
}

/** wrk alone can send any call. */
export async function loadByWrk(
  url: string,
  call: Call,
  options: RowsOptions,
): Promise<{ readonly requests: number; readonly seconds: number }> {
  const { method, path, body = '', headers = {} } = call;
  const { connections, seconds, keys } = options;
  const script = join(import.meta.dirname, '..', 'wrk-call.lua');
  const args = [
    `--connections=${connections}`,
    `--script=${script}`,
    url,
    '--',
    String(keys),
    method,
    path,
    body,
    ...Object.entries(headers).flat(),
  ];
  const figures = await runWrk(args, seconds);
  if (figures.errors > 0) {
    throw new Error(`${figures.errors} of ${figures.requests} requests failed: ${method} ${path}`);
  }
  return figures;
}

export function renderCalls(rounds: readonly CallsRound[], { connections, keys }: RowsOptions): RowReport {
  const findings = CALLS.flatMap(({ name, plain, keys: keysEach = 1, atLeast = 0.8, aim = 0.95 }) => {
    if (plain === undefined) return [];
    const ratios = rounds.map(
      (round) => (keysEach * round.get(name)!.requestsPerS) / round.get(plain)!.requestsPerS,
    );
    return [ratioFinding(name, ratios, `× ${plain.split(',')[0]}`, { atLeast, aim })];
  });
  const rows = CALLS.map(({ name }) => {
    const of = (figure: keyof CallFigures): number => median(rounds.map((round) => round.get(name)![figure]));
    return [name, whole(of('requestsPerS')), of('cpuUs').toFixed(1)];
  });
  const method =
    `wrk, ${connections} connections, ${whole(keys)} keys. The calls take turns within a round. ` +
    'A node alone has one core, wrk the other; a primary and its replica are not pinned, ' +
    'and the time is that of the node that is asked.';
  return {
    findings,
    text: [method, '', ...table(['', 'requests/s', 'µs of processor time each'], rows)].join('\n'),
  };
}
