/**
 * Pub/sub messages reach subscribers through the cluster's log, so this module turns each message into write
 * operations. It also remembers the log position of the last message published through this gateway, so that
 * a command can wait until the gateway has delivered that message.
 */
import { type BatchCheck, type BatchOperation, comparePositions } from '../../../client/index.ts';
import { ChannelLayout, type Message, type StoredMessage } from '../../evaluator/stored/channel-layout.ts';

type Operation = BatchOperation<string | Uint8Array> | BatchCheck;

export class Channels {
  readonly layout: ChannelLayout;
  #publishedPosition: string | undefined;

  constructor(gatewayPrefix: string) {
    this.layout = new ChannelLayout(`${gatewayPrefix}channels/`);
  }

  /**
   * The log position of the latest acknowledged PUBLISH through this gateway. Once the gateway has read the
   * log up to there, it has received its own messages, and can deliver them to its subscribers.
   */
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
   * Remembers the highest log position at which this gateway has published a pub/sub message, so that it can
   * later wait until its messages are delivered.
   * @param position null if the primary responded before it had logged the write. The call then does nothing.
   */
  notePublished(position: string | null): void {
    if (position !== null && comparePositions(position, this.#publishedPosition ?? position) >= 0) {
      this.#publishedPosition = position;
    }
  }

  /**
   * Forgets the log position of this gateway's latest PUBLISH. Call this when the gateway may have switched
   * to another cluster, in whose log that position means nothing.
   */
  forgetPosition(): void {
    this.#publishedPosition = undefined;
  }
}

/**
 * Returns the writes that publish a pub/sub message: a set of a key, followed by its delete. Gateways read
 * the message from the cluster's log, so the key need not stay in the store.
 */
export function passingOperations({ key, value }: StoredMessage): Operation[] {
  return [{ set: key, value }, { del: key }];
}
