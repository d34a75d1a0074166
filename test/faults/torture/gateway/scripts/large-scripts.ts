/**
 * Runs scripts through a gateway that treats each as a large one, while other gateways write and read their keys.
 * Some callers disconnect, and sometimes the gateway is killed. Each script must apply completely or not at all.
 */
import { setTimeout as sleep } from 'node:timers/promises';

import { ReplyError } from 'ioredis';

import { outcomeOfError } from '../callers.ts';
import { type Gateway, connectOnce } from '../gateways.ts';
import type { Outcome } from '../key-check.ts';
import { CLUSTER_FAILURE, type LedgerClient } from '../pages/ledger-client.ts';
import { type Lane, insist } from '../site/lane.ts';
import { type CollectionState, flawIn, partialEffectIn } from './collection-check.ts';

const SCRIPT_DATABASE = 14;
const PAUSE_MS_MAX = 1_500;
const MARKER_COUNT = 20;
const COUNTER_COUNT = 4;
const INCREMENT_PAUSE_MS = 30;
const COLLECT = `
  local sum = 0
  for _, key in ipairs(ARGV) do
    sum = sum + (redis.call('get', key) or 0)
    redis.call('del', key)
  end
  return redis.call('incrby', KEYS[1], sum)`;

type Interruption = 'none' | 'disconnect' | 'kill';

/** The first script of a new gateway also loads Lua, so only the second shows how long a script takes. */
const INTERRUPTIONS: readonly Interruption[] = ['none', 'none', 'disconnect', 'none', 'disconnect', 'kill'];
const EVENT_OF = { none: 'largeScripts', disconnect: 'leftScripts', kill: 'killedScripts' } as const;

interface Keys {
  readonly total: string;
  readonly markers: readonly string[];
  readonly counters: readonly string[];
}

export async function runLargeScripts(lane: Lane): Promise<void> {
  const { gateways, tally, random } = lane;
  const clients = lane.connect(SCRIPT_DATABASE);
  let gateway: Gateway | undefined;
  let setCount = 0;
  let scriptCount = 0;
  let durationMs = 0;
  await lane.repeat(PAUSE_MS_MAX, async () => {
    gateway ??= await gateways.startForLargeScripts();
    const keys = keysOf((setCount += 1));
    if (!(await clients[0]!.send('MSET', ...keys.markers.flatMap((key) => [key, '0'])))) return;
    const interruption = INTERRUPTIONS[scriptCount++ % INTERRUPTIONS.length]!;

    const ended = new AbortController();
    const writing = Promise.all(clients.map((client) => writeAndRead(lane, client, keys, ended.signal)));
    const startMs = performance.now();
    const delayMs = random.below(Math.ceil(durationMs) + 1);
    const collecting = collect(gateway, keys, interruption, delayMs).finally(() => ended.abort());
    const [script, increments] = await Promise.all([collecting, writing]);
    if (interruption === 'none') durationMs = performance.now() - startMs;
    if (interruption === 'kill') gateway = undefined;

    const state = await insist(lane, 'read the keys of a script', () => readState(clients[0]!, keys));
    report(lane, keys, flawIn(state, { script, increments: increments.flat() }));
    if (script === (interruption === 'none' ? 'acknowledged' : 'abandoned')) {
      tally.count(EVENT_OF[interruption]);
    }
  });
}

function keysOf(number: number): Keys {
  const names = (kind: string, length: number): string[] =>
    Array.from({ length }, (_, index) => `${number}:${kind}:${index}`);
  return {
    total: `${number}:total`,
    markers: names('marker', MARKER_COUNT),
    counters: names('counter', COUNTER_COUNT),
  };
}

/** Runs the script, and interrupts it after the delay. */
async function collect(
  gateway: Gateway,
  keys: Keys,
  interruption: Interruption,
  delayMs: number,
): Promise<Outcome> {
  const redis = await connectOnce(gateway, SCRIPT_DATABASE);
  const interrupt = async (): Promise<void> => {
    if (interruption === 'none') return;
    await sleep(delayMs);
    if (interruption === 'kill') await gateway.server.kill();
    else redis.stream.destroy();
  };
  const running = redis.eval(COLLECT, 1, keys.total, ...keys.markers, ...keys.counters).then(
    (): Outcome => 'acknowledged',
    (error: Error): Outcome => {
      if (error instanceof ReplyError && !CLUSTER_FAILURE.test(error.message)) throw error;
      return error instanceof ReplyError ? outcomeOfError(error.message) : 'abandoned';
    },
  );
  const [outcome] = await Promise.all([running, interrupt()]).finally(() => redis.disconnect());
  return outcome;
}

/** Returns the outcome of each increment. */
async function writeAndRead(
  lane: Lane,
  client: LedgerClient,
  keys: Keys,
  ended: AbortSignal,
): Promise<Outcome[]> {
  const outcomes: Outcome[] = [];
  while (!ended.aborted) {
    outcomes.push(await client.write('INCR', (redis) => redis.incr(lane.random.pick(keys.counters))));
    const state = await readState(client, keys);
    if (state !== undefined) report(lane, keys, partialEffectIn(state));
    await sleep(lane.slowness * INCREMENT_PAUSE_MS);
  }
  return outcomes;
}

async function readState(client: LedgerClient, keys: Keys): Promise<CollectionState | undefined> {
  const reply = await client.call('MGET', keys.total, ...keys.markers, ...keys.counters);
  if (reply === undefined) return undefined;
  const [total = null, ...others] = reply as (string | null)[];
  return { total, markers: others.slice(0, MARKER_COUNT), counters: others.slice(MARKER_COUNT) };
}

function report({ tally }: Lane, { total }: Keys, detail: string | undefined): void {
  if (detail !== undefined) tally.report({ kind: 'phantom', key: total, detail });
}
