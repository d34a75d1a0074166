/**
 * Receives, on the primary, the writes that one replica forwards over a persistent connection. The replica's
 * end is `WriteChannel`. Each write is executed as if it had arrived in its own HTTP request. Writes that
 * reach the disk in the same sync are answered together.
 *
 * Two limits keep a replica from exhausting the primary's memory:
 * - If the replica stops reading answers, the primary stops reading its writes.
 * - The `execute` callback limits how many writes may be in progress.
 */
import { Broadcast } from '../../base/async/broadcast.ts';
import { ShiplogError, messageOf } from '../../base/errors.ts';
import { LIMITS, MIB } from '../../base/limits.ts';
import { Notifier } from '../../env/time/notifier.ts';
import type { Clock } from '../../env/time/clock.ts';
import { IdleTimer } from '../../env/time/idle-timer.ts';
import type { TransportRequest, TransportResponse } from '../../env/network/transport.ts';
import type { Logger } from '../../env/observe/logger.ts';
import type { Position } from '../../protocol/position.ts';
import type { ExecuteWrite, ForwardedResponse, ForwardedWriteSender } from './forwarded-write.ts';
import { IncomingMessages, OutgoingMessages, type WriteMessage } from './write-messages.ts';

export interface WriteIntakeOptions {
  readonly clock: Clock;
  readonly logger: Logger;
  readonly execute: ExecuteWrite;
}

/**
 * The primary stops reading a replica's writes while more than this many bytes of answers wait to be sent to
 * that replica. This bounds the memory that a replica can tie up by not reading.
 */
const UNREAD_BYTES_MAX = MIB;

export class WriteIntake {
  readonly #options: WriteIntakeOptions;
  readonly #outgoing = new OutgoingMessages();
  /** Wakes the response loop when there is something to send. */
  readonly #notifier: Notifier;
  /** Aborting this controller cuts the connection at once. */
  readonly #dropping = new AbortController();
  /** The number of the last write that was read. */
  #readNumber = 0;
  #inFlightCount = 0;
  /**
   * True once a message has arrived from the replica. Until then the primary sends no keep-alive, because the
   * replica takes a keep-alive as proof that its own messages get through.
   */
  #hasReceived = false;
  /** True once the primary has stopped reading writes from this connection. */
  #isEnding = false;
  #isFlushScheduled = false;
  /** Fires when the replica has read the buffered answers, or the connection is dropped. */
  readonly #drained = new Broadcast();
  readonly #idleTimer: IdleTimer;

  constructor(options: WriteIntakeOptions) {
    this.#options = options;
    this.#notifier = new Notifier(options.clock);
    this.#idleTimer = new IdleTimer(options.clock, () => this.#drop(new Error('the replica was silent')));
  }

  /**
   * Serves `POST /peer/writes`. The request's signal aborts if this node stops or the replica disconnects.
   */
  serve({ body, signal }: TransportRequest): TransportResponse {
    if (body === undefined || body instanceof Uint8Array) {
      throw new ShiplogError('bad-request', 'writes come as an endless body');
    }
    signal?.addEventListener('abort', () => this.#end(), { once: true });
    if (signal?.aborted === true) this.#end();
    void this.#read(body);
    return {
      status: 200,
      headers: { 'content-type': 'application/vnd.shiplog.writes', 'cache-control': 'no-store' },
      body: this.#answers(),
      abort: this.#dropping.signal,
    };
  }

  /** Reads and executes writes until the connection ends. Never rejects. */
  async #read(body: AsyncIterable<Uint8Array>): Promise<void> {
    const incoming = new IncomingMessages();
    this.#idleTimer.restart(LIMITS.peerSilentMs);
    try {
      for await (const chunk of body) {
        // Execute no more writes if the connection is ending. The primary's closing message names the last
        // write that the primary has read. The replica assumes that no write after that one is ever executed.
        if (this.#isEnding) return;
        this.#idleTimer.restart(LIMITS.peerSilentMs);
        for (const message of incoming.push(chunk)) this.#handle(message);
        while (this.#outgoing.length > UNREAD_BYTES_MAX && !this.#dropping.signal.aborted) {
          await this.#drained.next();
        }
      }
      this.#end();
    } catch (error) {
      // Log only protocol errors. A broken connection is normal, and not worth a warning.
      if (error instanceof ShiplogError) {
        this.#options.logger.warn('a connection for the writes of a replica ended', {
          reason: messageOf(error),
        });
      }
      this.#drop(error);
    } finally {
      this.#idleTimer.cancel();
    }
  }

  #handle(message: WriteMessage): void {
    const { kind, number } = message;
    this.#hasReceived = true;
    // Check the message's sequence number, because a proxy may deliver the same bytes twice. A write must
    // have the previous write's number plus one. A keep-alive must repeat the previous write's number.
    if (number !== this.#readNumber + (kind === 'write' ? 1 : 0)) {
      throw new ShiplogError(
        'peer-protocol',
        `the replica sent ${kind} ${number} after write ${this.#readNumber}`,
      );
    }
    this.#readNumber = number;
    if (message.kind === 'write') this.#execute(message);
    else if (kind !== 'alive') throw new ShiplogError('peer-protocol', `the replica sent ${kind}`);
    else if (!this.#isEnding) {
      this.#outgoing.addSign('alive', number);
      this.#scheduleFlush();
    }
  }

  #execute({ number, timeoutMs, write }: Extract<WriteMessage, { kind: 'write' }>): void {
    const { clock, execute } = this.#options;
    this.#inFlightCount += 1;
    execute(write, new Sender(this, number, clock, timeoutMs));
  }

  answerPut(number: number, position: Position): void {
    this.#outgoing.addPut(number, position);
    this.#noteAnswer();
  }

  answer(number: number, response: ForwardedResponse): void {
    this.#outgoing.addAnswer(number, response);
    this.#noteAnswer();
  }

  #noteAnswer(): void {
    this.#inFlightCount -= 1;
    this.#scheduleFlush();
  }

  /** Schedules a flush, so that all messages from one turn of the event loop are sent together. */
  #scheduleFlush(): void {
    if (this.#isFlushScheduled) return;
    this.#isFlushScheduled = true;
    this.#options.clock.defer(() => {
      this.#isFlushScheduled = false;
      this.#notifier.notify();
    });
  }

  #end(): void {
    this.#isEnding = true;
    this.#notifier.notify();
  }

  #drop(reason: unknown): void {
    this.#isEnding = true;
    this.#dropping.abort(reason);
    this.#drained.fire();
    this.#notifier.notify();
  }

  async *#answers(): AsyncGenerator<Buffer> {
    while (!this.#dropping.signal.aborted) {
      if (this.#outgoing.length === 0) {
        if (this.#isEnding && this.#inFlightCount === 0) break;
        const wasWoken = await this.#notifier.next(LIMITS.heartbeatIntervalMs);
        if (!wasWoken && this.#hasReceived) this.#outgoing.addSign('alive', this.#readNumber);
        continue;
      }
      yield this.#outgoing.take();
      this.#drained.fire();
    }
    this.#notifier.close();
    this.#outgoing.addSign('end', this.#readNumber);
    yield this.#outgoing.take();
  }
}

/** Answers one forwarded write, over the connection on which the write arrived. */
class Sender implements ForwardedWriteSender {
  readonly #intake: WriteIntake;
  readonly #number: number;
  readonly #clock: Clock;
  readonly #awaitedUntilMs: number;

  constructor(intake: WriteIntake, number: number, clock: Clock, timeoutMs: number) {
    this.#intake = intake;
    this.#number = number;
    this.#clock = clock;
    this.#awaitedUntilMs = clock.monotonicMs() + timeoutMs;
  }

  get isAwaited(): boolean {
    return this.#clock.monotonicMs() < this.#awaitedUntilMs;
  }

  onPut(position: Position): void {
    this.#intake.answerPut(this.#number, position);
  }

  onAnswer(response: ForwardedResponse): void {
    this.#intake.answer(this.#number, response);
  }
}
