/** Keeps this gateway's channel and pattern subscriptions, and routes each message to its subscribers. */
import { Glob } from '../../evaluator/commands/glob.ts';
import type { Bytes } from '../../evaluator/resp/reply.ts';
import type { Argv } from '../../evaluator/resp/argv.ts';
import type { Message } from '../../evaluator/stored/channel-layout.ts';
import type { SubscriberCounts } from '../../evaluator/view/view.ts';
import { GATEWAY_LIMITS } from '../limits.ts';
import type { GatewayStats, SubscriptionFigures } from '../observe/gateway-stats.ts';
import { Deliveries, type DeliveryDependencies } from './deliveries.ts';
import { type Subscriber, type SubscriptionKind, encodePush } from './subscriber.ts';

export interface SubscriptionDependencies extends Omit<DeliveryDependencies, 'onEvicted'> {
  readonly stats: GatewayStats;
}

const COMMAND_PREFIXES: Readonly<Record<SubscriptionKind, string>> = { channel: '', pattern: 'p' };

export class Subscriptions {
  readonly #stats: GatewayStats;
  readonly #deliveries: Deliveries;
  readonly #subscribers = new Set<Subscriber>();
  readonly #byName: Readonly<Record<SubscriptionKind, Map<Bytes, Set<Subscriber>>>> = {
    channel: new Map(),
    pattern: new Map(),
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
    const { channel, pattern } = this.#byName;
    return { subscribers: this.#subscribers.size, channels: channel.size, patterns: pattern.size };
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
    const { channel, pattern } = this.#byName;
    const channels =
      channel.size <= GATEWAY_LIMITS.countedChannelsMax
        ? [...channel.keys()]
        : args.filter((arg) => channel.has(arg));
    return {
      channels: channels.map((name) => [name, this.countOf('channel', name)]),
      patterns: Array.from(pattern, ([name, { size }]) => [name, size]),
    };
  }

  /**
   * Subscribes to channels or patterns, and sends each confirmation ahead of any message for it.
   * @throws ReplyError for an invalid pattern, in which case nothing is subscribed.
   */
  subscribe(subscriber: Subscriber, kind: SubscriptionKind, names: Argv): void {
    const globs = kind === 'pattern' ? names.map((name) => [name, new Glob(name)] as const) : [];
    for (const [name, glob] of globs) this.#globs.set(name, glob);
    this.#subscribers.add(subscriber);
    const confirmations = names.map((name) => {
      this.#byName[kind].set(name, (this.#byName[kind].get(name) ?? new Set<Subscriber>()).add(subscriber));
      subscriber.add(kind, name);
      return encodePush([`${COMMAND_PREFIXES[kind]}subscribe`, name, subscriber.count], subscriber.version);
    });
    this.#deliveries.sendNow(subscriber, confirmations.join(''));
  }

  /**
   * Unsubscribes from the given channels or patterns, or from all if none is given. The confirmations are
   * sent after any buffered messages.
   */
  unsubscribe(subscriber: Subscriber, kind: SubscriptionKind, given: Argv): void {
    const names = given.length > 0 ? given : [...subscriber.names[kind]];
    const confirmations = (names.length > 0 ? names : [null]).map((name) => {
      if (name !== null) this.#remove(subscriber, kind, name);
      return encodePush([`${COMMAND_PREFIXES[kind]}unsubscribe`, name, subscriber.count], subscriber.version);
    });
    this.#deliveries.sendNow(subscriber, confirmations.join(''));
  }

  /** Ends all of a client's subscriptions without confirmations, and sends its buffered messages. */
  clear(subscriber: Subscriber): void {
    for (const kind of ['channel', 'pattern'] as const) {
      for (const name of subscriber.names[kind]) this.#remove(subscriber, kind, name);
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

  deliver({ channel, payload }: Message): void {
    this.#send(this.#byName.channel.get(channel), ['message', channel, payload]);
    for (const [pattern, glob] of this.#globs) {
      if (glob.matches(channel)) {
        this.#send(this.#byName.pattern.get(pattern), ['pmessage', pattern, channel, payload]);
      }
    }
  }

  /** Writes the buffered messages now, instead of at the end of this turn of the event loop. */
  flush(): void {
    this.#deliveries.flush();
  }

  #send(subscribers: ReadonlySet<Subscriber> | undefined, items: Bytes[]): void {
    if (subscribers === undefined) return;
    this.#stats.counts.deliveredMessages += subscribers.size;
    this.#deliveries.send(subscribers, items);
  }

  #remove(subscriber: Subscriber, kind: SubscriptionKind, name: Bytes): void {
    const subscribers = this.#byName[kind].get(name);
    if (subscribers?.delete(subscriber) !== true) return;
    subscriber.delete(kind, name);
    if (subscriber.count === 0) this.#subscribers.delete(subscriber);
    if (subscribers.size > 0) return;
    this.#byName[kind].delete(name);
    if (kind === 'pattern') this.#globs.delete(name);
  }
}
