import { type Bytes, type Reply, type RespVersion, encodeReply } from '../../evaluator/resp/reply.ts';
import { ARGUMENT_BYTES } from '../../evaluator/resp/argv.ts';

export const SUBSCRIPTION_KINDS = ['channel', 'pattern', 'shard'] as const;

export type SubscriptionKind = (typeof SUBSCRIPTION_KINDS)[number];

/** The part of a client connection that is used to deliver pub/sub messages. */
export interface Outlet {
  /** Excludes the buffers of `pushShared`. */
  readonly unsentBytes: number;
  /** Sends out-of-band data, such as a pub/sub message. */
  push(encoded: Bytes): void;
  /** Like `push`, but does not copy the buffer. Calls `onSent` when the socket no longer needs it. */
  pushShared(encoded: Buffer, onSent: () => void): void;
  /** Closes the connection because it holds too much memory. */
  evict(reason: string): void;
  /** Closes the connection once the running commands have finished. */
  end(): void;
}

/** The approximate memory overhead of a subscription, in addition to its channel name or pattern. */
const SUBSCRIPTION_BYTES = 8 * ARGUMENT_BYTES;

/** The subscriptions of one connection. Only `Subscriptions` changes them. */
export class Subscriber {
  readonly outlet: Outlet;
  /** Each name has the log position after which its keyspace events begin, if it can match any. */
  readonly names: Readonly<Record<SubscriptionKind, Map<Bytes, string | undefined>>> = {
    channel: new Map(),
    pattern: new Map(),
    shard: new Map(),
  };
  readonly #session: { readonly version: RespVersion };
  #heldBytes = 0;

  constructor(outlet: Outlet, session: { readonly version: RespVersion }) {
    this.outlet = outlet;
    this.#session = session;
  }

  get version(): RespVersion {
    return this.#session.version;
  }

  get count(): number {
    return this.names.channel.size + this.names.pattern.size + this.names.shard.size;
  }

  /** The number in a confirmation. As in Valkey, shard channels are counted apart from the others. */
  confirmedCount(kind: SubscriptionKind): number {
    const shardCount = this.names.shard.size;
    return kind === 'shard' ? shardCount : this.count - shardCount;
  }

  get heldBytes(): number {
    return this.#heldBytes;
  }

  add(kind: SubscriptionKind, name: Bytes, eventsAfter?: string): void {
    if (this.names[kind].has(name)) return;
    this.#heldBytes += name.length + SUBSCRIPTION_BYTES;
    this.names[kind].set(name, eventsAfter);
  }

  delete(kind: SubscriptionKind, name: Bytes): void {
    if (this.names[kind].delete(name)) this.#heldBytes -= name.length + SUBSCRIPTION_BYTES;
  }
}

/** Encodes an out-of-band message: with the push type in RESP3, and as a plain array in RESP2. */
export function encodePush(items: Reply[], version: RespVersion): Bytes {
  const array = encodeReply(items, version);
  return version === 3 ? `>${array.slice(1)}` : array;
}
