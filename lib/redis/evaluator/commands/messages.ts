/**
 * PUBLISH. The gateway implements SUBSCRIBE and its relatives itself, because they need the client's
 * connection.
 */
import { type Bytes, type Reply, ReplyError } from '../resp/reply.ts';
import type { SubscriberCounts } from '../view/transaction-state.ts';
import type { View } from '../view/view.ts';
import { type Arguments, type DataCommands, NO_KEYS, WRITE } from './command.ts';
import { Glob } from './glob.ts';

export const MESSAGE_COMMANDS: DataCommands = {
  publish: {
    arity: 3,
    flags: WRITE,
    keys: NO_KEYS,
    run: publish,
    blind: ([channel, payload]) => [{ kind: 'publish', key: channel, value: payload }],
  },
};

function publish(view: View, [channel, payload]: Arguments): Reply {
  const { subscriberCounts } = view.transaction;
  if (subscriberCounts?.refusal !== undefined) throw new ReplyError(subscriberCounts.refusal);
  view.publish({ channel, payload });
  return subscriberCounts === undefined ? 0 : countReceivers(subscriberCounts, channel);
}

function countReceivers({ channels, patterns }: SubscriberCounts, channel: Bytes): number {
  let count = channels.find(([name]) => name === channel)?.[1] ?? 0;
  for (const [pattern, subscriberCount] of patterns) {
    if (new Glob(pattern).matches(channel)) count += subscriberCount;
  }
  return count;
}
