/**
 * Says how a message passes through the log. A batch sets its channel's key and deletes it again, so no row ever exists.
 * A channel's name and its message are stored like the key and the value of a string.
 */
import type { Bytes } from '../resp/reply.ts';
import { KeyLayout, bytesOfValue } from './key-layout.ts';
import { decodeString, encodeString, typeOf } from './stored-value.ts';

export interface Message {
  readonly channel: Bytes;
  readonly payload: Bytes;
}

export interface StoredMessage {
  readonly key: string;
  readonly value: string | Buffer;
}

export class ChannelLayout {
  readonly prefix: string;
  /** Gateways ask each other under this key, which no channel can have. */
  readonly surveyKey: string;
  readonly #keys: KeyLayout;

  constructor(prefix: string) {
    this.prefix = prefix;
    this.#keys = new KeyLayout(prefix);
    this.surveyKey = `${this.#keys.hashedPrefix}surveys`;
  }

  stored({ channel, payload }: Message): StoredMessage {
    return {
      key: this.#keys.storedKey(channel),
      value: this.#keys.storedValue(channel, encodeString(payload)),
    };
  }

  /** Returns undefined for a write that no PUBLISH has made. */
  messageIn(key: string, value: Uint8Array): Message | undefined {
    const channel = key.startsWith(this.#keys.hashedPrefix)
      ? this.#keys.keyIn(key, value)
      : bytesOfValue(key.slice(this.prefix.length));
    if (channel === undefined) return undefined;
    const stored = this.#keys.valueIn(channel, value);
    return typeOf(stored) === 'string' ? { channel, payload: decodeString(stored) } : undefined;
  }
}
