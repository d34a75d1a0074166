/**
 * Producers on all gateways push a few jobs to a new queue, and blocked consumers take them. A queue is short-lived,
 * and its consumers have one temper, so that a call in doubt explains little.
 */
import { setTimeout as sleep } from 'node:timers/promises';

import { within } from '../../rig/within.ts';
import { queueingGatewaysOf } from '../gateways.ts';
import type { LedgerClient } from '../pages/ledger-client.ts';
import { type Lane, insist } from '../site/lane.ts';
import { Consumer, QUEUE_DATABASE } from './consumer.ts';
import {
  type Push,
  type QueueContent,
  type QueueHistory,
  checkQueue,
  isDelivered,
  vanishedPushes,
} from './queue-check.ts';
import { QUEUE_GROUPS, type QueueKind } from './queue-kinds.ts';
import { type Span, type Wait, calmSpansOf, checkSleep, lengthOf } from './sleep-check.ts';

/** Crashing consumers are patient, except that all of them hang up at one moment. */
const TEMPERS = ['patient', 'impatient', 'crashing'] as const;
const CONSUMERS_MAX = 3;
const JOBS_PER_PRODUCER = 5;
const PAUSE_MS_MAX = 1_500;
/** A producer pushes this share of its jobs without a pause, so that a backlog shows their order. */
const BURST_SHARE = 0.4;
const SCRIPT_SHARE = 0.25;
const SCRIPT = 'return redis.call(unpack(ARGV))';
/** With this padding, a backlog of two jobs gets pages. */
const JOB_PADDING = '.'.repeat(60);
const CRASH_MS_MAX = 2_000;
const QUEUE_PAUSE_MS_MAX = 100;
/** This outlasts several faults. */
const DELIVERY_MS_MAX = 60_000;
const DELIVERY_POLL_INTERVAL_MS = 200;
const PROBE_PAUSE_MS_MAX = 400;
/** This bound and the next grow on a slow machine. */
const PROBE_GAP_MS_MAX = 1_000;
/** The waiters of a gateway that has fallen silent stay registered for 2 s. */
const SLEEP_MS_MAX = 3_000;

interface Queue {
  readonly kind: QueueKind;
  readonly key: string;
}

/** Each list has a client of each gateway. The witnesses only ping, so that no fault of the nodes holds them up. */
interface Clients {
  readonly producers: readonly LedgerClient[];
  readonly witnesses: readonly LedgerClient[];
}

type UsedQueue = Queue & QueueHistory & { readonly waits: readonly Wait[] };

export async function useQueues(lane: Lane): Promise<void> {
  const connect = (): readonly LedgerClient[] =>
    lane.connect(QUEUE_DATABASE, queueingGatewaysOf(lane.gateways));
  const witnesses = connect();
  const reader = witnesses[0]!;
  const used: UsedQueue[] = [];
  let count = 0;
  const working = Promise.all(
    QUEUE_GROUPS.map((kinds) => {
      const clients = { producers: connect(), witnesses };
      return lane.repeat(QUEUE_PAUSE_MS_MAX, async () => {
        const queue = { kind: lane.random.pick(kinds), key: `queue:${(count += 1)}` };
        used.push(await useQueue(lane, clients, queue));
      });
    }),
  );
  const [calmSpans] = await Promise.all([probe(lane, connect()), working]);
  const sleepMsMax = lane.slowness * SLEEP_MS_MAX;
  // Only now has each late push or return landed.
  let vanishedCount = 0;
  for (const queue of used) {
    const content = await contentOf(lane, reader, queue);
    const findings = [...checkQueue(queue, content), ...checkSleep(queue, content, calmSpans, sleepMsMax)];
    for (const finding of findings) reader.report(finding);
    vanishedCount += vanishedPushes(queue, content).length;
  }
  const misses = used.flatMap((queue) => queue.misses);
  const doubtCount = misses.filter(({ goneMs }) => goneMs !== undefined).length;
  lane.tally.notes.push(
    `${used.length} queues: ${misses.length} blocked calls ended without a job; ` +
      `${doubtCount} of them hung up without reading, and ${vanishedCount} jobs vanished`,
    `sleeping workers were judged in ${calmSpans.filter((span) => lengthOf(span) > sleepMsMax).length} calm times of more than ${Math.round(sleepMsMax)} ms`,
  );
}

/** Keeps writing through each gateway, and returns the times in which all of them could. */
async function probe({ repeat, slowness }: Lane, clients: readonly LedgerClient[]): Promise<Span[]> {
  const probes = clients.map(async (client) => {
    const timesMs: number[] = [];
    await repeat(PROBE_PAUSE_MS_MAX, async () => {
      if (await client.send('SET', `probe:${client.gatewayName}`, '')) timesMs.push(performance.now());
    });
    return timesMs;
  });
  return calmSpansOf(await Promise.all(probes), slowness * PROBE_GAP_MS_MAX);
}

async function useQueue(lane: Lane, { producers, witnesses }: Clients, queue: Queue): Promise<UsedQueue> {
  const { random, tally } = lane;
  const temper = random.pick(TEMPERS);
  const consumers = Array.from({ length: 1 + random.below(CONSUMERS_MAX) }, () => {
    const gateway = random.pick(queueingGatewaysOf(lane.gateways));
    const witness = witnesses.find(({ gatewayName }) => gatewayName === gateway.name)!;
    const isImpatient = temper === 'impatient';
    return new Consumer({ ...queue, gateway, witness, isImpatient, random: random.fork() });
  });
  const pushes: Push[] = [];
  const history = (): UsedQueue => ({
    ...queue,
    pushes,
    dequeues: consumers.flatMap(({ dequeues }) => dequeues),
    misses: consumers.flatMap(({ misses }) => misses),
    waits: consumers.flatMap(({ waits }) => waits),
  });
  try {
    await Promise.all([
      ...producers.map((client) => produce(lane, client, queue, pushes)),
      temper === 'crashing' && crash(lane, consumers),
    ]);
    await awaitDelivery(lane, producers[0]!, history);
  } finally {
    await Promise.all(consumers.map((consumer) => consumer.stop()));
  }
  if (history().dequeues.length > 0) tally.count(`${temper}Queues`);
  return history();
}

async function produce(
  { random, slowness }: Lane,
  client: LedgerClient,
  queue: Queue,
  pushes: Push[],
): Promise<void> {
  const { kind, key } = queue;
  const producer = client.gatewayName;
  for (let number = 1; number <= JOBS_PER_PRODUCER; number += 1) {
    if (!random.chance(BURST_SHARE)) await sleep(slowness * random.below(PAUSE_MS_MAX));
    const job = `${producer}:${number}${JOB_PADDING}`;
    const argv = kind.push(key, job, number);
    const [name, ...args] = random.chance(SCRIPT_SHARE) ? ['EVAL', SCRIPT, '1', key, ...argv] : argv;
    const sentMs = performance.now();
    const outcome = await client.write(key, (redis) => redis.call(name, args));
    pushes.push({ job, producer, sentMs, answeredMs: performance.now(), outcome });
  }
}

async function crash({ random }: Lane, consumers: readonly Consumer[]): Promise<void> {
  await sleep(random.below(CRASH_MS_MAX));
  for (const consumer of consumers) consumer.leave(random.pick(['close', 'reset'] as const));
}

/** Reports jobs that stay in the queue, although its consumers are blocked. The judge finds those that are gone. */
async function awaitDelivery(lane: Lane, client: LedgerClient, history: () => UsedQueue): Promise<void> {
  let content!: QueueContent;
  const isDone = async (): Promise<boolean> => {
    content = await contentOf(lane, client, history());
    return isDelivered(history(), content);
  };
  if (await within(DELIVERY_MS_MAX, isDone, lane.slowness * DELIVERY_POLL_INTERVAL_MS)) return;
  if (content.waiting.length === 0) return;
  const detail = `has woken no consumer within ${DELIVERY_MS_MAX} ms for ${content.waiting.join(', ')}`;
  client.report({ kind: 'late', key: history().key, detail });
}

function contentOf(lane: Lane, client: LedgerClient, { kind, key }: Queue): Promise<QueueContent> {
  return insist(lane, `read ${key}`, () => kind.read(client, key));
}
