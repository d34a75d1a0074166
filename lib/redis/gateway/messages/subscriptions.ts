/** Keeps this gateway's channel and pattern subscriptions, and routes each message to its subscribers. */
import { Broadcast } from '../../../base/async/broadcast.ts';
import { comparePositions } from '../../../client/index.ts';
import { Glob } from '../../evaluator/commands/glob.ts';
import type { Bytes } from '../../evaluator/resp/reply.ts';
import type { Argv } from '../../evaluator/resp/argv.ts';
import type { Message } from '../../evaluator/stored/channel-layout.ts';
import type { SubscriberCounts } from '../../evaluator/view/view.ts';
import { GATEWAY_LIMITS } from '../limits.ts';
import type { GatewayStats, SubscriptionFigures } from '../observe/gateway-stats.ts';
import { Deliveries, type DeliveryDependencies } from './deliveries.ts';
import { SUBSCRIPTION_KINDS, type Subscriber, type SubscriptionKind, encodePush } from './subscriber.ts';

export interface SubscriptionDependencies extends Omit<DeliveryDependencies, 'onEvicted'> {
  readonly stats: GatewayStats;
}

const COMMAND_PREFIXES: Readonly<Record<SubscriptionKind, string>> = {
  channel: '',
  pattern: 'p',
  shard: 's',
};

export class Subscriptions {
  /** Fires when a channel or a pattern loses its last subscriber. */
  readonly removals = new Broadcast();
  readonly #stats: GatewayStats;
  readonly #deliveries: Deliveries;
  readonly #subscribers = new Set<Subscriber>();
  readonly #byName: Readonly<Record<SubscriptionKind, Map<Bytes, Set<Subscriber>>>> = {
    channel: new Map(),
    pattern: new Map(),
    shard: new Map(),
  };
  readonly #globs = new Map<Bytes, Glob>();

  constructor({ stats, ...dependencies }: SubscriptionDependencies) {
    this.#stats = stats;
    this.#deliveries = new Deliveries({
      ...dependencies,
      onEvicted: (subscriber) => this.forget(subscriber),
    });
  }

  get isEmpty(): boolean {
    return this.#subscribers.size === 0;
  }

  figures(): SubscriptionFigures {
    const { channel, pattern, shard } = this.#byName;
    return {
      subscribers: this.#subscribers.size,
      channels: channel.size,
      patterns: pattern.size,
      shardChannels: shard.size,
    };
  }

  namesOf(kind: SubscriptionKind): Bytes[] {
    return [...this.#byName[kind].keys()];
  }

  countOf(kind: SubscriptionKind, name: Bytes): number {
    return this.#byName[kind].get(name)?.size ?? 0;
  }

  /** Returns the number of subscriptions on this gateway that match the channel, including patterns. */
  countReceivers(channel: Bytes): number {
    let count = this.countOf('channel', channel);
    for (const [pattern, glob] of this.#globs) {
      if (glob.matches(channel)) count += this.countOf('pattern', pattern);
    }
    return count;
  }

  /** Returns the counts that a script with these arguments needs for the replies of PUBLISH. */
  subscriberCountsFor(args: Argv): SubscriberCounts {
    const countsOf = (kind: SubscriptionKind): [Bytes, number][] => {
      const known = this.#byName[kind];
      const takesAll = kind === 'pattern' || known.size <= GATEWAY_LIMITS.countedChannelsMax;
      const names = takesAll ? [...known.keys()] : args.filter((arg) => known.has(arg));
      return names.map((name) => [name, this.countOf(kind, name)]);
    };
    return { channels: countsOf('channel'), patterns: countsOf('pattern'), shardChannels: countsOf('shard') };
  }

  /**
   * Subscribes to channels or patterns, and sends each confirmation ahead of any message for it.
   * @throws ReplyError for an invalid pattern, in which case nothing is subscribed.
   */
  subscribe(subscriber: Subscriber, kind: SubscriptionKind, names: Argv, eventsAfter?: string): void {
    const globs = kind === 'pattern' ? names.map((name) => [name, new Glob(name)] as const) : [];
    for (const [name, glob] of globs) this.#globs.set(name, glob);
    this.#subscribers.add(subscriber);
    const confirmations = names.map((name) => {
      this.#byName[kind].set(name, (this.#byName[kind].get(name) ?? new Set<Subscriber>()).add(subscriber));
      subscriber.add(kind, name, eventsAfter);
      return encodePush(
        [`${COMMAND_PREFIXES[kind]}subscribe`, name, subscriber.confirmedCount(kind)],
        subscriber.version,
      );
    });
    this.#deliveries.sendNow(subscriber, confirmations.join(''));
  }

  /**
   * Unsubscribes from the given channels or patterns, or from all if none is given. The confirmations are
   * sent after any buffered messages.
   */
  unsubscribe(subscriber: Subscriber, kind: SubscriptionKind, given: Argv): void {
    const names = given.length > 0 ? given : [...subscriber.names[kind].keys()];
    const confirmations = (names.length > 0 ? names : [null]).map((name) => {
      if (name !== null) this.#remove(subscriber, kind, name);
      return encodePush(
        [`${COMMAND_PREFIXES[kind]}unsubscribe`, name, subscriber.confirmedCount(kind)],
        subscriber.version,
      );
    });
    this.#deliveries.sendNow(subscriber, confirmations.join(''));
  }

  /** Ends all of a client's subscriptions without confirmations, and sends its buffered messages. */
  clear(subscriber: Subscriber): void {
    for (const kind of SUBSCRIPTION_KINDS) {
      for (const name of subscriber.names[kind].keys()) this.#remove(subscriber, kind, name);
    }
    this.#deliveries.sendNow(subscriber, '');
  }

  /** Call this when the subscriber's connection ends. */
  forget(subscriber: Subscriber): void {
    this.#deliveries.forget(subscriber);
    this.clear(subscriber);
  }

  /** Disconnects all subscribers, so that they notice a gap in the messages. */
  closeAll(): void {
    for (const subscriber of this.#subscribers) {
      this.clear(subscriber);
      this.#stats.counts.lostSubscribers += 1;
      subscriber.outlet.end();
    }
  }

  /** @param position the log position of a keyspace event. Later subscriptions don't get that event. */
  deliver({ channel, payload, isSharded }: Message, position?: string): void {
    if (isSharded === true) return this.#send('shard', channel, ['smessage', channel, payload], position);
    this.#send('channel', channel, ['message', channel, payload], position);
    for (const [pattern, glob] of this.#globs) {
      if (glob.matches(channel)) {
        this.#send('pattern', pattern, ['pmessage', pattern, channel, payload], position);
      }
    }
  }

  /** Writes the buffered messages now, instead of at the end of this turn of the event loop. */
  flush(): void {
    this.#deliveries.flush();
  }

  #send(kind: SubscriptionKind, name: Bytes, items: Bytes[], position: string | undefined): void {
    const subscribers = this.#byName[kind].get(name);
    if (subscribers === undefined) return;
    const recipients = [...subscribers].filter(({ names }) => {
      const after = position && names[kind].get(name);
      return after === undefined || comparePositions(position!, after) > 0;
    });
    this.#stats.counts.deliveredMessages += recipients.length;
    this.#deliveries.send(recipients, items);
  }

  #remove(subscriber: Subscriber, kind: SubscriptionKind, name: Bytes): void {
    const subscribers = this.#byName[kind].get(name);
    if (subscribers?.delete(subscriber) !== true) return;
    subscriber.delete(kind, name);
    if (subscriber.count === 0) this.#subscribers.delete(subscriber);
    if (subscribers.size > 0) return;
    this.#byName[kind].delete(name);
    if (kind === 'pattern') this.#globs.delete(name);
    this.removals.fire();
  }
}
