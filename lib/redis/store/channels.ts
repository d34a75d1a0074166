/**
 * Turns pub/sub messages into write operations, and tracks the log position of this gateway's latest message.
 */
import { type BatchCheck, type BatchOperation, comparePositions } from '../../client/index.ts';
import { ChannelLayout, type Message, type StoredMessage } from '../../evaluator/stored/channel-layout.ts';

type Operation = BatchOperation<string | Uint8Array> | BatchCheck;

export class Channels {
  readonly layout: ChannelLayout;
  #publishedPosition: string | undefined;

  constructor(gatewayPrefix: string) {
    this.layout = new ChannelLayout(`${gatewayPrefix}channels/`);
  }

  /** The position of the latest batch with messages that the cluster has confirmed to this gateway. */
  get publishedPosition(): string | undefined {
    return this.#publishedPosition;
  }

  operationsOf(messages: readonly Message[]): Operation[] {
    return messages.flatMap((message) => passingOperations(this.layout.stored(message)));
  }

  /**
   * Returns true if a batch publishes messages. Messages always come last, so it checks only the last
   * operation.
   */
  hasMessages(operations: readonly Operation[]): boolean {
    const last = operations.at(-1);
    return last !== undefined && 'del' in last && last.del.startsWith(this.layout.prefix);
  }

  /**
   * Advances `publishedPosition`. The position is null if the write was acknowledged before its disk sync.
   */
  notePublished(position: string | null): void {
    if (position !== null && comparePositions(position, this.#publishedPosition ?? position) >= 0) {
      this.#publishedPosition = position;
    }
  }

  /**
   * Call this when the gateway may have switched to another cluster, whose log positions are not comparable.
   */
  forgetPosition(): void {
    this.#publishedPosition = undefined;
  }
}

/** Returns a set and a delete of the same key. They put the message into the log without leaving a row. */
export function passingOperations({ key, value }: StoredMessage): Operation[] {
  return [{ set: key, value }, { del: key }];
}
