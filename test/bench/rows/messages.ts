/** The time until a message reaches a subscriber of another gateway, and the rate with many subscribers. */
import { once } from 'node:events';
import { connect } from 'node:net';
import type { Redis } from 'ioredis';
import { encodeCommand } from '../../redis/wire.ts';
import { type Pair, startGateway, startPeerPair, startShiplogPair } from '../deployed/pairs.ts';
import { ms, table, whole, withRange } from '../markdown.ts';
import { PEER } from '../peer.ts';
import { median } from '../statistics.ts';
import { connectTo, repeatFor, timeOf } from './lone-calls.ts';
import { type Rig, until } from './rig.ts';
import type { Row, RowReport } from './row.ts';

const SUBSCRIBERS_MAX = 1_000;
const PAYLOAD = 'x'.repeat(100);
const MESSAGE_BYTES = `*3\r\n$7\r\nmessage\r\n$5\r\ncrowd\r\n$${PAYLOAD.length}\r\n${PAYLOAD}\r\n`.length;
/** The publisher sends this many messages, and then waits until all subscribers have them. */
const BURST_MESSAGES = 32;

interface Store {
  readonly label: string;
  readonly publishing: Pair;
  readonly listening: Pair;
}

interface Figures {
  readonly setMs: number;
  readonly messageMs: number;
  readonly messagesPerSecond: number;
}

export const messages: Row = { name: 'messages', heading: 'Messages', run };

async function run(rig: Rig): Promise<RowReport> {
  const subscriberCount = Math.min(SUBSCRIBERS_MAX, rig.options.keys);
  const pair = await startShiplogPair(rig, 'http');
  const peer = await startPeerPair(rig);
  const stores: Store[] = [
    { label: 'Shiplog', publishing: await startGateway(rig, pair), listening: await startGateway(rig, pair) },
    { label: peer.label, publishing: peer, listening: peer },
  ];
  const rounds = await rig.rounds(async (_count, onStep) => {
    const round = [];
    for (const store of stores) {
      onStep(store.label);
      round.push(await measure(store, subscriberCount, rig.options.seconds));
    }
    return round;
  });
  const rows = stores.map(({ label }, index) => {
    const own = rounds.map((round) => round[index]!);
    const medianOf = (figure: keyof Figures): number => median(own.map((figures) => figures[figure]));
    const ratios = own.map(({ messageMs, setMs }) => messageMs / setMs);
    const rate = whole(medianOf('messagesPerSecond'));
    return [label, ms(medianOf('setMs')), ms(medianOf('messageMs')), withRange(ratios), rate];
  });
  return {
    lines: [
      `A client publishes ${PAYLOAD.length} bytes through one gateway, and the subscribers listen on another. The times are medians.`,
      `For the last column, it publishes ${BURST_MESSAGES} messages at a time, and waits until every subscriber has them.`,
      `${PEER.name} neither stores a message nor waits for its replica.`,
      '',
      ...table(
        ['', 'a lone SET', 'a message', '× SET', `messages/s to ${whole(subscriberCount)} subscribers`],
        rows,
      ),
    ],
  };
}

async function measure(store: Store, subscriberCount: number, seconds: number): Promise<Figures> {
  const publisher = connectTo(store.publishing);
  const subscriber = connectTo(store.listening);
  try {
    await subscriber.subscribe('lone');
    const times = await repeatFor(seconds, async () => {
      const setMs = await timeOf(() => publisher.set('lone', PAYLOAD));
      const arrival = timeOf(() => once(subscriber, 'message'));
      await publisher.publish('lone', PAYLOAD);
      return { setMs, messageMs: await arrival };
    });
    return {
      setMs: median(times.map(({ setMs }) => setMs)),
      messageMs: median(times.map(({ messageMs }) => messageMs)),
      messagesPerSecond: await measureCrowd(publisher, store.listening, subscriberCount, seconds),
    };
  } finally {
    publisher.disconnect();
    subscriber.disconnect();
  }
}

/** The subscribers only count bytes, so that they cost little beside the servers. */
async function measureCrowd(
  publisher: Redis,
  { target }: Pair,
  count: number,
  seconds: number,
): Promise<number> {
  const sockets = [];
  let receivedBytes = 0;
  const untilReceived = (messageCount: number): Promise<void> =>
    until(async () => receivedBytes === messageCount * count * MESSAGE_BYTES, 1, 'messages are missing');
  try {
    while (sockets.length < count) {
      const socket = connect(Number(new URL(target.url).port), '127.0.0.1');
      sockets.push(socket);
      socket.write(encodeCommand(['subscribe', 'crowd']));
      await once(socket, 'data');
      socket.on('data', (chunk: Buffer) => (receivedBytes += chunk.length));
    }
    let messageCount = 0;
    const totalMs = await timeOf(() =>
      repeatFor(seconds, async () => {
        await Promise.all(Array.from({ length: BURST_MESSAGES }, () => publisher.publish('crowd', PAYLOAD)));
        messageCount += BURST_MESSAGES;
        await untilReceived(messageCount);
      }),
    );
    return (1_000 * messageCount) / totalMs;
  } finally {
    for (const socket of sockets) socket.destroy();
  }
}
