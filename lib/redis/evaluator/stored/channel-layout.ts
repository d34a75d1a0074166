/**
 * Maps Pub/Sub messages to writes in the replicated log. To publish, one atomic batch sets the channel's key
 * and deletes it again, so the message is logged but no row remains. The channel and the payload are encoded
 * like the key and the value of a string.
 *
 * Shard channels are a namespace of their own. Their keys are always hashed, and begin with a letter that no hash has,
 * so a gateway that does not know them ignores them.
 */
import { hash } from 'node:crypto';
import type { Bytes } from '../resp/reply.ts';
import {
  KeyLayout,
  bytesOfValue,
  claimedKeyIn,
  latin1Of,
  sendable,
  valueAfterKey,
  withKey,
} from './key-layout.ts';
import { decodeString, encodeString, typeOf } from './stored-value.ts';

export interface Message {
  readonly channel: Bytes;
  readonly payload: Bytes;
  /** True for a message of SPUBLISH. */
  readonly isSharded?: boolean;
}

export interface StoredMessage {
  readonly key: string;
  readonly value: string | Buffer;
}

export class ChannelLayout {
  readonly prefix: string;
  /** The key under which gateways query each other, as for CLIENT LIST. No client's channel maps to it. */
  readonly surveyKey: string;
  readonly #keys: KeyLayout;
  readonly #shardPrefix: string;

  constructor(prefix: string) {
    this.prefix = prefix;
    this.#keys = new KeyLayout(prefix);
    this.surveyKey = `${this.#keys.hashedPrefix}surveys`;
    this.#shardPrefix = `${this.#keys.hashedPrefix}x`;
  }

  stored({ channel, payload, isSharded }: Message): StoredMessage {
    if (isSharded === true) {
      return { key: this.#shardKey(channel), value: sendable(withKey(channel, encodeString(payload))) };
    }
    return {
      key: this.#keys.storedKey(channel),
      value: this.#keys.storedValue(channel, encodeString(payload)),
    };
  }

  /**
   * Decodes a Pub/Sub message from a logged write. Returns undefined if the write is no message.
   */
  messageIn(key: string, value: Uint8Array): Message | undefined {
    if (key.startsWith(this.#shardPrefix)) return this.#shardMessageIn(key, value);
    const channel = key.startsWith(this.#keys.hashedPrefix)
      ? this.#keys.keyIn(key, value)
      : bytesOfValue(key.slice(this.prefix.length));
    if (channel === undefined) return undefined;
    const stored = this.#keys.valueIn(channel, value);
    return typeOf(stored) === 'string' ? { channel, payload: decodeString(stored) } : undefined;
  }

  #shardMessageIn(key: string, value: Uint8Array): Message | undefined {
    const channel = claimedKeyIn(value);
    if (channel === undefined || this.#shardKey(channel) !== key) return undefined;
    const stored = valueAfterKey(latin1Of(value));
    return typeOf(stored) === 'string'
      ? { channel, payload: decodeString(stored), isSharded: true }
      : undefined;
  }

  /** SHA-224 keeps the key shorter than any hashed key, for which every prefix leaves room. */
  #shardKey(channel: Bytes): string {
    return this.#shardPrefix + hash('sha224', Buffer.from(channel, 'latin1'));
  }
}
