/**
 * A publisher on each gateway writes one number after the other, with a receipt, and publishes it in the same
 * MULTI. A subscriber hears either these messages, or the keyspace events of the receipts. Each gateway has
 * one of either kind that stays through all faults. One more subscriber keeps coming and going.
 */
import { once } from 'node:events';
import { setTimeout as sleep } from 'node:timers/promises';

import { within } from '../../rig/within.ts';
import { type Gateway, connectOnce, queueingGatewaysOf } from '../gateways.ts';
import { CLUSTER_FAILURE, type LedgerClient } from '../pages/ledger-client.ts';
import { type Lane, insist } from '../site/lane.ts';
import {
  type Publication,
  type Subscription,
  checkRead,
  checkSubscription,
  missingMessages,
  textOf,
} from './message-check.ts';

const MESSAGE_DATABASE = 9;
const CHANNEL = 'numbers';
const PATTERN = 'num*';
const RECEIPT_CHANNELS = `__keyspace@${MESSAGE_DATABASE}__:sent:`;
const SOURCES = ['messages', 'events'] as const;
const PAUSE_MS_MAX = 1_000;
const VISIT_MS_MAX = 3_000;
/** This outlasts several faults. */
const DELIVERY_MS_MAX = 60_000;
const DELIVERY_POLL_INTERVAL_MS = 100;

type Source = (typeof SOURCES)[number];

interface Audience extends Lane {
  /** Has a connection to each gateway that has a publisher, and to that of the last release. */
  readonly readers: readonly LedgerClient[];
  readonly acknowledged: readonly Publication[];
}

export async function sendMessages(lane: Lane): Promise<void> {
  const { random, tally, stopping } = lane;
  const gateways = queueingGatewaysOf(lane.gateways);
  const readers = lane.connect(MESSAGE_DATABASE, [...gateways, lane.gateways.previous]);
  const acknowledged: Publication[] = [];
  const failed: Publication[] = [];
  const subscriptions: Subscription[] = [];
  const stopped = once(stopping, 'abort');
  const attend = async (gateway: Gateway, source: Source, stay: () => Promise<unknown>): Promise<void> => {
    subscriptions.push(await subscribe({ ...lane, readers, acknowledged }, gateway, source, stay));
  };
  await insist(lane, 'turn keyspace events on', () =>
    readers[0]!.call('CONFIG', 'SET', 'notify-keyspace-events', 'KA'),
  );
  await Promise.all([
    ...lane.connect(MESSAGE_DATABASE, gateways).map((client) => publish(lane, client, acknowledged, failed)),
    ...SOURCES.flatMap((source) => gateways.map((gateway) => attend(gateway, source, () => stopped))),
    lane.repeat(PAUSE_MS_MAX, () =>
      attend(random.pick(gateways), random.pick(SOURCES), () => sleep(random.below(VISIT_MS_MAX))),
    ),
  ]);

  const written = [...acknowledged];
  for (const publication of failed) {
    const key = receiptKeyOf(publication);
    if ((await insist(lane, `read ${key}`, () => readers[0]!.call('EXISTS', key))) === 1) {
      written.push(publication);
    }
  }
  written.sort((one, other) => one.sentMs - other.sentMs);
  for (const subscription of subscriptions) {
    for (const finding of checkSubscription(subscription, written)) tally.report(finding);
  }
  tally.notes.push(
    `${subscriptions.length} subscriptions: ${acknowledged.length} messages were acknowledged; ` +
      `${failed.length} failed or were in doubt, and ${written.length - acknowledged.length} of those were written`,
  );
}

function publish(
  { repeat }: Lane,
  client: LedgerClient,
  acknowledged: Publication[],
  failed: Publication[],
): Promise<void> {
  const publisher = client.gatewayName;
  let number = 0;
  return repeat(PAUSE_MS_MAX, async () => {
    const message = { publisher, number: (number += 1), sentMs: performance.now() };
    const outcome = await client.write(publisher, async (redis) => {
      // The message comes first, so that a gateway that delivers it too early has time to show that.
      const results = await redis
        .multi()
        .publish(CHANNEL, textOf(message))
        .mset(publisher, number, receiptKeyOf(message), 1)
        .exec();
      for (const [error] of results!) if (error !== null) throw error;
    });
    if (outcome === 'acknowledged') acknowledged.push({ ...message, acknowledgedMs: performance.now() });
    else failed.push({ ...message, acknowledgedMs: Infinity });
  });
}

/** Listens until `stay` resolves, and then until all messages are there that have been acknowledged by then. */
async function subscribe(
  audience: Audience,
  gateway: Gateway,
  source: Source,
  stay: () => Promise<unknown>,
): Promise<Subscription> {
  const { random, tally, acknowledged } = audience;
  const name = `a subscriber of ${source} at gateway ${gateway.name}`;
  const received: string[] = [];
  const reads: Promise<void>[] = [];
  const onMessage = (text: string): void => {
    received.push(text);
    reads.push(readAfter(audience, text));
  };
  const redis = await connectOnce(gateway, MESSAGE_DATABASE);
  redis.on('message', (_channel, text) => onMessage(text));
  redis.on('pmessage', (_pattern, channel, text) =>
    onMessage(text === 'set' ? channel.slice(RECEIPT_CHANNELS.length) : text),
  );
  const start = (): Promise<unknown> => {
    if (source === 'events') return redis.psubscribe(`${RECEIPT_CHANNELS}*`);
    return random.chance(0.5) ? redis.subscribe(CHANNEL) : redis.psubscribe(PATTERN);
  };
  try {
    await insist(audience, 'subscribe', () =>
      start().catch((error: Error) => {
        if (!CLUSTER_FAILURE.test(error.message)) throw error;
      }),
    );
    const fromMs = performance.now();
    const closed = new Promise((resolve) => void redis.once('end', resolve));
    await Promise.race([stay(), closed]);
    const subscription = { name, fromMs, untilMs: performance.now(), received };
    const isClosed = (): boolean => redis.status === 'end';
    const isDone = (): boolean => isClosed() || missingMessages(subscription, acknowledged).length === 0;
    await within(DELIVERY_MS_MAX, isDone, DELIVERY_POLL_INTERVAL_MS);
    if (!isClosed()) return subscription;
    // The campaign's faults are failovers and outages, which must close no subscriber.
    tally.report({ kind: 'client-error', key: name, detail: 'the gateway closed its connection' });
    return { ...subscription, untilMs: fromMs };
  } finally {
    redis.disconnect();
    await Promise.all(reads);
  }
}

async function readAfter({ random, readers, tally }: Audience, text: string): Promise<void> {
  const reader = random.pick(readers);
  // The call rejects only when the campaign closes the reader.
  const shown = await reader.call('GET', text.split(':')[0]!).catch(() => undefined);
  if (shown === undefined) return;
  tally.count('messages');
  reader.report(checkRead(text, shown as string | null, `gateway ${reader.gatewayName}`));
}

/** This key tells in the end whether a transaction in doubt has taken effect. */
function receiptKeyOf(publication: Pick<Publication, 'publisher' | 'number'>): string {
  return `sent:${textOf(publication)}`;
}
