/**
 * Writes pub/sub messages to the subscribers' sockets. Small messages from one turn of the event loop are
 * combined into one write. A large message is kept in one buffer that all subscribers share. There is no
 * backpressure: a subscriber that falls too far behind is disconnected.
 */
import { KIB, MIB } from '../../../base/limits.ts';
import type { Clock } from '../../../env/time/clock.ts';
import type { Bytes, RespVersion } from '../../evaluator/resp/reply.ts';
import { GATEWAY_LIMITS } from '../limits.ts';
import { type Subscriber, encodePush } from './subscriber.ts';

export interface DeliveryDependencies {
  readonly clock: Clock;
  /** The limit for the unread messages of all subscribers together. */
  readonly bytesMax: number;
  /** Must remove all subscriptions of the disconnected subscriber. */
  readonly onEvicted: (subscriber: Subscriber) => void;
}

/** A large message, and the subscribers whose sockets still need it. */
interface SharedMessage {
  readonly bytes: Buffer;
  readonly recipients: Set<Subscriber>;
}

const SHARED_BYTES_MIN = 16 * KIB;
/**
 * Pending messages are flushed early above this size. A flush copies them for each socket before it checks
 * the memory limit, so a whole burst could far exceed that limit.
 */
const PENDING_BYTES_MAX = 4 * MIB;

export class Deliveries {
  readonly #dependencies: DeliveryDependencies;
  /** The small messages of this turn of the event loop. */
  readonly #pending = new Map<Subscriber, Bytes>();
  /** The subscribers that still had unsent output after the last write to their sockets. */
  readonly #lagging = new Set<Subscriber>();
  readonly #shared = new Set<SharedMessage>();
  /** The bytes added to `#pending` since the last flush, over all subscribers. */
  #pendingBytes = 0;
  #isFlushDue = false;

  constructor(dependencies: DeliveryDependencies) {
    this.#dependencies = dependencies;
  }

  send(subscribers: Iterable<Subscriber>, items: Bytes[]): void {
    const encodings: Partial<Record<RespVersion, Bytes | SharedMessage>> = {};
    for (const subscriber of subscribers) {
      const encoded = (encodings[subscriber.version] ??= this.#encode(items, subscriber.version));
      if (typeof encoded === 'string') {
        this.#pending.set(subscriber, (this.#pending.get(subscriber) ?? '') + encoded);
        this.#pendingBytes += encoded.length;
      } else this.#sendShared(subscriber, encoded);
    }
    if (this.#pendingBytes > PENDING_BYTES_MAX) return this.flush();
    if (this.#isFlushDue) return;
    this.#isFlushDue = true;
    this.#dependencies.clock.defer(() => this.flush());
  }

  /** Immediately writes the subscriber's buffered messages, followed by `encoded`. */
  sendNow(subscriber: Subscriber, encoded: Bytes): void {
    const text = (this.#pending.get(subscriber) ?? '') + encoded;
    this.#pending.delete(subscriber);
    if (text === '') return;
    subscriber.outlet.push(text);
    if (subscriber.outlet.unsentBytes > 0) this.#lagging.add(subscriber);
  }

  flush(): void {
    this.#isFlushDue = false;
    this.#pendingBytes = 0;
    for (const subscriber of this.#pending.keys()) this.sendNow(subscriber, '');
    if (this.#lagging.size > 0 || this.#shared.size > 0) this.#evictSlowest();
  }

  /** Discards a subscriber's unsent messages. Call this only if its connection is being closed. */
  forget(subscriber: Subscriber): void {
    this.#pending.delete(subscriber);
    this.#lagging.delete(subscriber);
    for (const message of this.#shared) this.#release(subscriber, message);
  }

  #encode(items: Bytes[], version: RespVersion): Bytes | SharedMessage {
    const encoded = encodePush(items, version);
    if (encoded.length < SHARED_BYTES_MIN) return encoded;
    return { bytes: Buffer.from(encoded, 'latin1'), recipients: new Set() };
  }

  #sendShared(subscriber: Subscriber, message: SharedMessage): void {
    this.sendNow(subscriber, '');
    this.#shared.add(message);
    message.recipients.add(subscriber);
    subscriber.outlet.pushShared(message.bytes, () => this.#release(subscriber, message));
  }

  #release(subscriber: Subscriber, message: SharedMessage): void {
    message.recipients.delete(subscriber);
    if (message.recipients.size === 0) this.#shared.delete(message);
  }

  #evictSlowest(): void {
    const { bytesMax, onEvicted } = this.#dependencies;
    const { unreadBytesMax } = GATEWAY_LIMITS;
    let ownBytes = 0;
    for (const subscriber of this.#lagging) {
      ownBytes += subscriber.outlet.unsentBytes;
      if (subscriber.outlet.unsentBytes === 0) this.#lagging.delete(subscriber);
    }
    if (ownBytes + this.#sharedBytes() <= Math.min(bytesMax, unreadBytesMax)) return;
    for (const [subscriber, unreadBytes] of this.#slowestFirst()) {
      if (unreadBytes <= unreadBytesMax && ownBytes + this.#sharedBytes() <= bytesMax) return;
      ownBytes -= subscriber.outlet.unsentBytes;
      onEvicted(subscriber);
      subscriber.outlet.evict('it had subscribed, and did not read its messages fast enough');
    }
  }

  #sharedBytes(): number {
    return this.#shared.values().reduce((sum, { bytes }) => sum + bytes.length, 0);
  }

  /** Returns the subscribers that are behind, each with its unread bytes. */
  #slowestFirst(): [Subscriber, number][] {
    const unread = new Map(this.#lagging.values().map((each) => [each, each.outlet.unsentBytes]));
    for (const { bytes, recipients } of this.#shared) {
      for (const recipient of recipients) unread.set(recipient, (unread.get(recipient) ?? 0) + bytes.length);
    }
    return [...unread].sort(([, one], [, other]) => other - one);
  }
}
