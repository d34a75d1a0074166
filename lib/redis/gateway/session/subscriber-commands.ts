/** The commands that subscribe and unsubscribe. */
import { ALL_KEYS, nameOf } from '../../evaluator/commands/command.ts';
import { isFeatureProbe } from '../../evaluator/commands/unsupported.ts';
import { type Reply, ReplyError } from '../../evaluator/resp/reply.ts';
import type { Argv } from '../../evaluator/resp/argv.ts';
import { silenceWarnings } from '../messages/silent-subscriptions.ts';
import type { SubscriptionKind } from '../messages/subscriber.ts';
import { checkChannelNames } from './name-counts.ts';
import { channelRefusalOf } from './publishing.ts';
import { type Commands, type Session, sessionCommand } from './session.ts';

export const SUBSCRIBER_COMMANDS: Commands = {
  subscribe: sessionCommand(-2, (session, names) => subscribe(session, 'channel', names)),
  psubscribe: sessionCommand(-2, (session, names) => subscribe(session, 'pattern', names)),
  ssubscribe: {
    ...sessionCommand(-2, (session, names) => subscribe(session, 'shard', names)),
    shardChannels: ALL_KEYS,
  },
  unsubscribe: sessionCommand(-1, (session, names) => unsubscribe(session, 'channel', names)),
  punsubscribe: sessionCommand(-1, (session, names) => unsubscribe(session, 'pattern', names)),
  sunsubscribe: {
    ...sessionCommand(-1, (session, names) => unsubscribe(session, 'shard', names)),
    shardChannels: ALL_KEYS,
  },
};

/** Empty, because confirmations go through the message buffer, to stay in order with the messages. */
const CONFIRMED: Reply = { encoded: '' };
/** How long SUBSCRIBE waits for this gateway's earlier messages to pass, so as not to receive them. */
const EARLIER_MESSAGES_MS = 1_000;
const KEYSPACE_CHANNEL = /^__key(space|event|[*?[])/;
const ALLOWED_WHILE_LISTENING = new Set([...Object.keys(SUBSCRIBER_COMMANDS), 'ping', 'quit', 'reset']);

/**
 * @throws ReplyError if the connection is in RESP2's subscriber mode, and the command is not allowed there.
 */
export function checkListening(session: Session, argv: Argv): void {
  if (!session.onlyListens || ALLOWED_WHILE_LISTENING.has(nameOf(argv))) return;
  throw new ReplyError(
    `ERR Can't execute '${nameOf(argv)}': only (P|S)SUBSCRIBE / (P|S)UNSUBSCRIBE / PING / QUIT / RESET are allowed in this context`,
  );
}

async function subscribe(session: Session, kind: SubscriptionKind, names: Argv): Promise<Reply> {
  checkChannelNames(kind, names);
  const { context, caller, subscriber } = session;
  const { feed, subscriptions } = context;
  const { notifications } = feed;
  const ranges = notifications.rangesOf(kind, names);
  const asksForEvents = kind !== 'shard' && names.some((name) => KEYSPACE_CHANNEL.test(name));
  const release = notifications.expect(ranges);
  let start;
  try {
    do {
      await caller.wait(() => feed.start());
      await feed.untilDelivered(EARLIER_MESSAGES_MS);
      // The watch may be seconds behind on keys that it does not cover yet. Their old events are not for this client.
      if (asksForEvents || notifications.enabled(ranges).length > 0) {
        start = await caller.wait(() => feed.readEventFlags());
        await caller.call('read', ({ signal }) => notifications.untilCovering(ranges, signal));
      }
    } while (!feed.isRunning || !notifications.covers(ranges));
  } catch (error) {
    const refusal = channelRefusalOf(context, error);
    if (refusal === undefined) throw error;
    throw isFeatureProbe(['subscribe', ...names]) ? new ReplyError(refusal) : session.refusal(refusal);
  } finally {
    release();
  }
  subscriptions.subscribe(subscriber, kind, names, start?.position);
  if (asksForEvents && start !== undefined) {
    for (const warning of silenceWarnings(kind, names, start.flags)) context.warn(warning);
  }
  return CONFIRMED;
}

function unsubscribe({ context, subscriber }: Session, kind: SubscriptionKind, names: Argv): Reply {
  checkChannelNames(kind, names);
  context.subscriptions.unsubscribe(subscriber, kind, names);
  return CONFIRMED;
}
