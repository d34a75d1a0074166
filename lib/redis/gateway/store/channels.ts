/**
 * Turns pub/sub messages into writes, and remembers the log position of the last one that this gateway has
 * published, so that a command can wait for its delivery.
 */
import { type BatchCheck, type BatchOperation, comparePositions } from '../../../client/index.ts';
import { ChannelLayout, type Message, type StoredMessage } from '../../evaluator/stored/channel-layout.ts';
import { EVENT_FLAGS_SUFFIX } from '../../../protocol/gateway-setting.ts';

type Operation = BatchOperation<string | Uint8Array> | BatchCheck;

export class Channels {
  readonly layout: ChannelLayout;
  readonly eventFlagsKey: string;
  #publishedPosition: string | undefined;

  constructor(gatewayPrefix: string) {
    this.layout = new ChannelLayout(`${gatewayPrefix}channels/`);
    this.eventFlagsKey = gatewayPrefix + EVENT_FLAGS_SUFFIX;
  }

  get publishedPosition(): string | undefined {
    return this.#publishedPosition;
  }

  operationsOf(messages: readonly Message[]): Operation[] {
    return messages.flatMap((message) => passingOperations(this.layout.stored(message)));
  }

  /** Messages always come last in a batch. */
  hasMessages(operations: readonly Operation[]): boolean {
    const last = operations.at(-1);
    return last !== undefined && 'del' in last && last.del.startsWith(this.layout.prefix);
  }

  /** @param position null if the primary answered before logging the write. */
  notePublished(position: string | null): void {
    if (position !== null && comparePositions(position, this.#publishedPosition ?? position) >= 0) {
      this.#publishedPosition = position;
    }
  }

  /** Call this when the gateway may have moved to another cluster, where the position means nothing. */
  forgetPosition(): void {
    this.#publishedPosition = undefined;
  }
}

/** Returns the writes that put a message into the log without leaving it in the store. */
export function passingOperations({ key, value }: StoredMessage): Operation[] {
  return [{ set: key, value }, { del: key }];
}
