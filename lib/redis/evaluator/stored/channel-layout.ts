/**
 * Maps Pub/Sub messages to writes in the replicated log. To publish, one atomic batch sets the channel's key
 * and deletes it again, so the message is logged but no row remains. The channel and the payload are encoded
 * like the key and the value of a string.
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
  /** The key under which gateways query each other, as for CLIENT LIST. No client's channel maps to it. */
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

  /**
   * Decodes a Pub/Sub message from a logged write. Returns undefined if the write did not come from PUBLISH.
   */
  messageIn(key: string, value: Uint8Array): Message | undefined {
    const channel = key.startsWith(this.#keys.hashedPrefix)
      ? this.#keys.keyIn(key, value)
      : bytesOfValue(key.slice(this.prefix.length));
    if (channel === undefined) return undefined;
    const stored = this.#keys.valueIn(channel, value);
    return typeOf(stored) === 'string' ? { channel, payload: decodeString(stored) } : undefined;
  }
}
