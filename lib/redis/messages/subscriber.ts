import { type Bytes, type Reply, type RespVersion, encodeReply } from '../../evaluator/resp/reply.ts';
import { WORD_BYTES } from '../../evaluator/resp/words.ts';

export type SubscriptionKind = 'channel' | 'pattern';

/** What a subscriber needs of its connection. */
export interface Outlet {
  /** The bytes that wait for the client to read, without those of shared buffers. */
  readonly unsentBytes: number;
  /** Sends bytes that are no reply to a command. */
  push(encoded: Bytes): void;
  /** Works like `push`, without a copy. Calls `onSent` when the socket needs the buffer no longer. */
  pushShared(encoded: Buffer, onSent: () => void): void;
  /** Closes the connection because it holds too much memory. */
  evict(reason: string): void;
  /** Closes the connection after the commands that are running. */
  end(): void;
}

/** A subscription takes about this much memory beside its name. */
const SUBSCRIPTION_BYTES = 8 * WORD_BYTES;

/** The subscriptions of one connection. Only `Subscriptions` changes them. */
export class Subscriber {
  readonly outlet: Outlet;
  readonly names: Readonly<Record<SubscriptionKind, Set<Bytes>>> = { channel: new Set(), pattern: new Set() };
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
    return this.names.channel.size + this.names.pattern.size;
  }

  /** The memory that the subscriptions take. */
  get heldBytes(): number {
    return this.#heldBytes;
  }

  add(kind: SubscriptionKind, name: Bytes): void {
    if (!this.names[kind].has(name)) this.#heldBytes += name.length + SUBSCRIPTION_BYTES;
    this.names[kind].add(name);
  }

  delete(kind: SubscriptionKind, name: Bytes): void {
    if (this.names[kind].delete(name)) this.#heldBytes -= name.length + SUBSCRIPTION_BYTES;
  }
}

/** RESP3 has a type for what is no reply, and RESP2 uses an array. */
export function encodePush(items: Reply[], version: RespVersion): Bytes {
  const array = encodeReply(items, version);
  return version === 3 ? `>${array.slice(1)}` : array;
}
