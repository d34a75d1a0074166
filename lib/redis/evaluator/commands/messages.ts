/**
 * PUBLISH and SPUBLISH. The gateway implements SUBSCRIBE and its relatives itself, because they need the client's
 * connection.
 */
import type { Argv } from '../resp/argv.ts';
import { type Reply, ReplyError } from '../resp/reply.ts';
import type { Message } from '../stored/channel-layout.ts';
import type { SubscriberCounts } from '../view/transaction-state.ts';
import type { View } from '../view/view.ts';
import { type DataCommand, type DataCommands, NO_KEYS, ONE_KEY, WRITE, nameOf } from './command.ts';
import { Glob } from './glob.ts';

export const MESSAGE_COMMANDS: DataCommands = {
  publish: publishCommand({ isSharded: false }),
  spublish: { ...publishCommand({ isSharded: true }), shardChannels: ONE_KEY },
};

export function isPublish(argv: Argv): boolean {
  return Object.hasOwn(MESSAGE_COMMANDS, nameOf(argv));
}

function publishCommand({ isSharded }: { readonly isSharded: boolean }): DataCommand {
  return {
    arity: 3,
    flags: WRITE,
    keys: NO_KEYS,
    run: (view, [channel, payload]) => publish(view, { channel, payload, isSharded }),
    blind: ([channel, payload]) => [{ kind: 'publish', key: channel, value: payload, isSharded }],
  };
}

function publish(view: View, message: Message): Reply {
  const { subscriberCounts } = view.transaction;
  if (subscriberCounts?.refusal !== undefined) throw new ReplyError(subscriberCounts.refusal);
  view.publish(message);
  return subscriberCounts === undefined ? 0 : countReceivers(subscriberCounts, message);
}

function countReceivers(counts: SubscriberCounts, { channel, isSharded }: Message): number {
  const { channels, patterns, shardChannels = [] } = counts;
  let count = (isSharded === true ? shardChannels : channels).find(([name]) => name === channel)?.[1] ?? 0;
  for (const [pattern, subscriberCount] of isSharded === true ? [] : patterns) {
    if (new Glob(pattern).matches(channel)) count += subscriberCount;
  }
  return count;
}
