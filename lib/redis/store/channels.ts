/** Turns messages into operations, and remembers how far in the log this gateway has published. */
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

  /** Messages are the last operations of their batch. */
  hasMessages(operations: readonly Operation[]): boolean {
    const last = operations.at(-1);
    return last !== undefined && 'del' in last && last.del.startsWith(this.layout.prefix);
  }

  /** A write that was answered before its sync has no position. */
  notePublished(position: string | null): void {
    if (position !== null && comparePositions(position, this.#publishedPosition ?? position) >= 0) {
      this.#publishedPosition = position;
    }
  }

  /** Call this when the log may be another one, whose positions don't follow the known ones. */
  forgetPosition(): void {
    this.#publishedPosition = undefined;
  }
}

/** Returns the operations that take a value through the log, and leave no row. */
export function passingOperations({ key, value }: StoredMessage): Operation[] {
  return [{ set: key, value }, { del: key }];
}
