/**
 * Producers on all gateways of this checkout add a few jobs to a new stream. The consumers of its group crash, and
 * claim each other's entries, until each entry is acknowledged.
 */
import { setTimeout as sleep } from 'node:timers/promises';

import { within } from '../../rig/within.ts';
import { queueingGatewaysOf } from '../gateways.ts';
import type { LedgerClient } from '../pages/ledger-client.ts';
import { type Lane, insist } from '../site/lane.ts';
import { type Add, type GroupContent, checkGroup } from './group-check.ts';
import { type EntryReply, GROUP, GROUP_DATABASE, GroupConsumer } from './group-consumer.ts';

const JOBS_PER_PRODUCER = 6;
const PAUSE_MS_MAX = 1_000;
const STREAM_PAUSE_MS_MAX = 100;
/** This outlasts several faults. */
const DELIVERY_MS_MAX = 90_000;
const DELIVERY_POLL_INTERVAL_MS = 500;
/** One script reads all entries, those behind the group's last delivered id, and the pending ones. */
const READ_SCRIPT = `
  local deliveredId = redis.call('xinfo', 'groups', KEYS[1])[1][8]
  return {
    redis.call('xrange', KEYS[1], '-', '+'),
    redis.call('xrange', KEYS[1], '(' .. deliveredId, '+'),
    redis.call('xpending', KEYS[1], ARGV[1], '-', '+', 1000),
  }`;

export async function useGroups(lane: Lane): Promise<void> {
  const producers = lane.connect(GROUP_DATABASE, queueingGatewaysOf(lane.gateways));
  let count = 0;
  await lane.repeat(STREAM_PAUSE_MS_MAX, () => useStream(lane, producers, `stream:${(count += 1)}`));
}

async function useStream(lane: Lane, producers: readonly LedgerClient[], key: string): Promise<void> {
  const { random, tally } = lane;
  const reader = random.pick(producers);
  await insist(lane, `create the group of ${key}`, () =>
    reader.callExpecting(/^BUSYGROUP/, 'XGROUP', 'CREATE', key, GROUP, '0', 'MKSTREAM'),
  );
  const consumers = queueingGatewaysOf(lane.gateways).map((gateway) => {
    const complain = (what: string): void =>
      reader.report({ kind: 'client-error', key, detail: `a consumer of gateway ${gateway.name}: ${what}` });
    return new GroupConsumer({ gateway, key, random: random.fork(), complain });
  });
  let adds: Add[];
  try {
    adds = (await Promise.all(producers.map((client) => produce(lane, client, key)))).flat();
    const isDone = async (): Promise<boolean> => (await contentOf(lane, reader, key)).openIds.size === 0;
    if (!(await within(DELIVERY_MS_MAX, isDone, lane.slowness * DELIVERY_POLL_INTERVAL_MS))) {
      reader.report({ kind: 'late', key, detail: `still has open entries after ${DELIVERY_MS_MAX} ms` });
    }
  } finally {
    await Promise.all(consumers.map((consumer) => consumer.stop()));
  }
  const deliveries = consumers.flatMap((consumer) => consumer.deliveries);
  const acks = consumers.flatMap((consumer) => consumer.acks);
  const content = await contentOf(lane, reader, key);
  for (const finding of checkGroup({ key, adds, deliveries, acks }, content)) reader.report(finding);
  if (deliveries.some(({ isClaim }) => isClaim)) tally.count('claimedStreams');
}

async function produce({ random, slowness }: Lane, client: LedgerClient, key: string): Promise<Add[]> {
  const adds: Add[] = [];
  for (let number = 1; number <= JOBS_PER_PRODUCER; number += 1) {
    await sleep(slowness * random.below(PAUSE_MS_MAX));
    const job = `${client.gatewayName}:${number}`;
    adds.push({ job, outcome: await client.write(key, (redis) => redis.xadd(key, '*', 'job', job)) });
  }
  return adds;
}

async function contentOf(lane: Lane, client: LedgerClient, key: string): Promise<GroupContent> {
  const reply = await insist(lane, `read ${key}`, () => client.call('EVAL', READ_SCRIPT, '1', key, GROUP));
  const [entries, undelivered, pending] = reply as [EntryReply[], EntryReply[], [id: string][]];
  return {
    entries: entries.map(([id, [, job]]) => ({ id, job })),
    openIds: new Set([...undelivered, ...pending].map(([id]) => id)),
  };
}
