/**
 * Runs a transaction that may contain a PUBLISH. The nodes know nothing about subscribers, so the gateway
 * fills in the subscriber count of the reply, and waits for the delivery to its own subscribers.
 */
import { isShiplogError } from '../../../client/index.ts';
import { nameOf } from '../../evaluator/commands/command.ts';
import { isPublish } from '../../evaluator/commands/messages.ts';
import { isEval } from '../../evaluator/lua/script-cache.ts';
import { type Bytes, ReplyError, bytesOfText } from '../../evaluator/resp/reply.ts';
import type { Argv } from '../../evaluator/resp/argv.ts';
import type { Transaction, TransactionResult } from '../../evaluator/run/evaluate.ts';
import type { Clock } from '../../../env/time/clock.ts';
import type { Caller } from '../caller.ts';
import type { MessageFeed } from '../messages/message-feed.ts';
import type { Subscriptions } from '../messages/subscriptions.ts';
import type { Cluster } from '../store/cluster.ts';

interface PublishingDependencies {
  readonly clock: Clock;
  readonly cluster: Cluster;
  readonly feed: MessageFeed;
  readonly subscriptions: Subscriptions;
  readonly warn: (message: string) => void;
}

type Run = (transaction: Transaction) => Promise<TransactionResult>;

const PUBLISH = /publish/i;

export function mayPublish(argv: Argv): boolean {
  return isPublish(argv) || (isEval(argv) && argv.some((arg) => PUBLISH.test(arg)));
}

export async function executePublishing(
  { context, caller }: { readonly context: PublishingDependencies; readonly caller: Caller },
  transaction: Transaction,
  run: Run,
): Promise<TransactionResult> {
  const { clock, feed, subscriptions } = context;
  const { commands } = transaction;
  const scriptArguments = commands.filter(isEval).flat();
  const needsSubscriberCounts = scriptArguments.length > 0 && !subscriptions.isEmpty;
  const subscriberCounts = needsSubscriberCounts
    ? subscriptions.subscriberCountsFor(scriptArguments)
    : undefined;
  // Count the subscribers before publishing, because they may unsubscribe as soon as they get the message.
  const counts = commands.map((argv) => countReceivers(subscriptions, argv));
  const replies = await run({ ...transaction, subscriberCounts }).catch((error: unknown) => {
    const refusal = channelRefusalOf(context, error);
    if (refusal === undefined) throw error;
    context.warn(refusal);
    if (commands.some(isPublish)) throw new ReplyError(refusal);
    // The token forbids a script's PUBLISH, so the whole write was rejected. Rerun the script with a PUBLISH
    // that raises the error, so that it can catch it.
    return run({ ...transaction, subscriberCounts: { channels: [], patterns: [], refusal } });
  });
  if (needsSubscriberCounts || counts.some((count) => count > 0)) {
    await feed.untilDelivered(caller.deadlineMs - clock.monotonicMs());
    caller.noteProgress();
  }
  return replies?.map((reply, index) => (reply === 0 ? counts[index]! : reply));
}

/** Returns a NOPERM message if `error` means that the access token does not cover the channels' prefix. */
export function channelRefusalOf({ cluster }: PublishingDependencies, error: unknown): Bytes | undefined {
  if (!isShiplogError(error, 'prefix-required')) return undefined;
  const { prefix } = cluster.channels.layout;
  const covered = error.extra['prefixes'];
  if (Array.isArray(covered) && covered.some((each) => prefix.startsWith(String(each)))) return undefined;
  return bytesOfText(`NOPERM pub/sub needs a gateway whose access token covers the prefix ${prefix}`);
}

function countReceivers(subscriptions: Subscriptions, argv: Argv): number {
  if (!isPublish(argv)) return 0;
  return nameOf(argv) === 'spublish'
    ? subscriptions.countOf('shard', argv[1]!)
    : subscriptions.countReceivers(argv[1]!);
}
