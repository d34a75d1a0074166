/**
 * Pub/sub messages reach subscribers through the cluster's log, so this module turns each message into write
 * operations. It also remembers the log position of the last message published through this gateway, so that
 * a command can wait until the gateway has delivered that message.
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
   * Records the log position of a write that has published messages, unless a later position is recorded
   * already. Ignores null, which means that the primary acknowledged the write before it had a position.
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
