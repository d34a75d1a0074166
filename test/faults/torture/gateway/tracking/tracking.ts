/**
 * On each gateway, a client caches a few counters with CLIENT TRACKING and REDIRECT, through all faults. Writers on
 * all gateways raise the counters.
 */
import { setTimeout as sleep } from 'node:timers/promises';

import { type Gateway, connectOnce, queueingGatewaysOf } from '../gateways.ts';
import { CLUSTER_FAILURE } from '../pages/ledger-client.ts';
import { type Lane, insist } from '../site/lane.ts';
import { type Change, type Copy, STALE_MS_MAX, checkCopy } from './copy-check.ts';

const TRACKED_DATABASE = 13;
const KEYS = ['first', 'second', 'third', 'fourth'];
const WRITE_PAUSE_MS_MAX = 3_000;
const READ_PAUSE_MS_MAX = 200;
const PING_INTERVAL_MS = 50;

export async function trackKeys(lane: Lane): Promise<void> {
  const { random, repeat } = lane;
  const gateways = queueingGatewaysOf(lane.gateways);
  const changes: Change[] = [];
  const writing = lane.connect(TRACKED_DATABASE, [...gateways, lane.gateways.previous]).map((writer) =>
    repeat(WRITE_PAUSE_MS_MAX, async () => {
      const key = random.pick(KEYS);
      const value = await writer.call('INCR', key);
      if (typeof value === 'number') changes.push({ key, value, acknowledgedMs: performance.now() });
    }),
  );
  // A short run closes its writers while they wait for a reply, and the readers still have to be judged.
  const results = await Promise.allSettled([
    ...writing,
    ...gateways.map((gateway) => cache(lane, gateway, changes)),
  ]);
  for (const result of results) if (result.status === 'rejected') throw result.reason;
}

async function cache(lane: Lane, gateway: Gateway, changes: readonly Change[]): Promise<void> {
  const { tally, repeat, stopping } = lane;
  const name = `the tracking client of gateway ${gateway.name}`;
  const [reader, listener] = [
    await connectOnce(gateway, TRACKED_DATABASE),
    await connectOnce(gateway, TRACKED_DATABASE),
  ];
  const copies: Copy[] = [];
  const aliveMs: number[] = [];
  // The two connections have no order, so an invalidation also cancels a read that is under way.
  const cached = new Map<string, Copy | 'reading'>();
  const invalidate = (key: string): void => {
    const copy = cached.get(key);
    cached.delete(key);
    if (typeof copy !== 'object') return;
    copy.untilMs = performance.now();
    if (copy.untilMs - copy.fromMs > STALE_MS_MAX) tally.count('trackedCopies');
  };
  const read = async (key: string): Promise<void> => {
    if (cached.has(key)) return;
    cached.set(key, 'reading');
    const text = await reader.get(key).catch(ignoreClusterFailure);
    if (text === undefined || !cached.has(key)) return void cached.delete(key);
    copies.push({ key, value: Number(text), fromMs: performance.now(), untilMs: Infinity });
    cached.set(key, copies.at(-1)!);
  };
  const ping = async (): Promise<void> => {
    for (; !stopping.aborted; await sleep(PING_INTERVAL_MS)) {
      await listener.ping();
      aliveMs.push(performance.now());
    }
  };
  try {
    await reader.call('CLIENT', 'TRACKING', 'ON', 'REDIRECT', await listener.client('ID'));
    // ioredis joins the keys of a message with commas.
    listener.on('message', (_channel, keys) => keys.split(',').forEach(invalidate));
    await insist(lane, 'subscribe', () =>
      listener.subscribe('__redis__:invalidate').catch(ignoreClusterFailure),
    );
    await Promise.all([ping(), ...KEYS.map((key) => repeat(READ_PAUSE_MS_MAX, () => read(key)))]);
  } finally {
    reader.disconnect();
    listener.disconnect();
    for (const copy of copies) tally.report(checkCopy(copy, changes, aliveMs, name));
    tally.notes.push(`${name} cached ${copies.length} values, beside ${changes.length} changes`);
  }
}

function ignoreClusterFailure(error: Error): undefined {
  if (!CLUSTER_FAILURE.test(error.message)) throw error;
  return undefined;
}
