/**
 * The primary's end of the connection over which a replica passes writes on: see write-channel. Each write is
 * carried out as if it had come in a request of its own; those that share a sync are answered together.
 *
 * The peer is not trusted: while it does not read its answers, none of its writes are read. How many may be
 * under way, `carryOut` says.
 */
import { ShiplogError, messageOf } from '../../base/errors.ts';
import { LIMITS, MIB } from '../../base/limits.ts';
import { Notifier } from '../../env/time/notifier.ts';
import type { Clock, Timer } from '../../env/time/clock.ts';
import type { TransportRequest, TransportResponse } from '../../env/network/transport.ts';
import type { Logger } from '../../env/observe/logger.ts';
import type { Position } from '../../protocol/position.ts';
import type { CarryOutWrite, ForwardedResponse, ForwardedWriteSender } from './forwarded-write.ts';
import {
  IncomingMessages,
  KNOWN_ANSWERS_HEADER,
  OutgoingMessages,
  type WriteMessage,
} from './write-messages.ts';

export interface WriteIntakeOptions {
  readonly clock: Clock;
  readonly logger: Logger;
  readonly carryOut: CarryOutWrite;
}

/** Answers that the peer has not read; above it, no more of its writes are read. */
const UNREAD_BYTES_MAX = MIB;

export class WriteIntake {
  readonly #options: WriteIntakeOptions;
  readonly #outgoing = new OutgoingMessages();
  /** Rings when there is something to say. */
  readonly #notifier: Notifier;
  /** Aborted to drop the connection at once. */
  readonly #dropping = new AbortController();
  /** Of the last write that was read. */
  #readNumber = 0;
  #underWayCount = 0;
  /**
   * Before that, nobody knows whether what the peer says arrives: the peer takes a sign of life for a yes.
   */
  #hasHeard = false;
  /** A replica of an earlier release reads each answer in full. */
  #knowsPuts = false;
  /** No more writes are read. */
  #isEnding = false;
  #isFlushPlanned = false;
  #onTaken = (): void => {};
  #silence: Timer | undefined;

  constructor(options: WriteIntakeOptions) {
    this.#options = options;
    this.#notifier = new Notifier(options.clock);
  }

  /** @param request its signal tells that this node stops, or that the peer is gone. */
  serve({ headers, body, signal }: TransportRequest): TransportResponse {
    if (body === undefined || body instanceof Uint8Array) {
      throw new ShiplogError('bad-request', 'writes come as an endless body');
    }
    this.#knowsPuts = headers[KNOWN_ANSWERS_HEADER] === 'puts';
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

  /** Never rejects. */
  async #read(body: AsyncIterable<Uint8Array>): Promise<void> {
    const incoming = new IncomingMessages();
    this.#watchSilence();
    try {
      for await (const chunk of body) {
        // What is not read now never will be: the peer is told so.
        if (this.#isEnding) return;
        this.#silence?.cancel();
        this.#watchSilence();
        for (const message of incoming.push(chunk)) this.#take(message);
        while (this.#outgoing.length > UNREAD_BYTES_MAX && !this.#dropping.signal.aborted) {
          await new Promise<void>((resolve) => (this.#onTaken = resolve));
        }
      }
      this.#end();
    } catch (error) {
      // A connection that breaks is how most of them end.
      if (error instanceof ShiplogError) {
        this.#options.logger.warn('a connection for the writes of a replica ended', {
          reason: messageOf(error),
        });
      }
      this.#drop(error);
    } finally {
      this.#silence?.cancel();
    }
  }

  #watchSilence(): void {
    this.#silence = this.#options.clock.setTimer(LIMITS.peerSilentMs, () =>
      this.#drop(new Error('the replica was silent')),
    );
  }

  #take(message: WriteMessage): void {
    const { kind, number } = message;
    this.#hasHeard = true;
    // Something between the nodes may hand on twice what it got once.
    if (number !== this.#readNumber + (kind === 'write' ? 1 : 0)) {
      throw new ShiplogError(
        'peer-protocol',
        `the replica sent ${kind} ${number} after write ${this.#readNumber}`,
      );
    }
    this.#readNumber = number;
    if (message.kind === 'write') this.#carryOut(message);
    else if (kind !== 'alive') throw new ShiplogError('peer-protocol', `the replica sent ${kind}`);
    else if (!this.#isEnding) {
      this.#outgoing.addSign('alive', number);
      this.#planFlush();
    }
  }

  #carryOut({ number, timeoutMs, write }: Extract<WriteMessage, { kind: 'write' }>): void {
    const { clock, carryOut } = this.#options;
    this.#underWayCount += 1;
    carryOut(write, new Sender(this, number, clock, timeoutMs));
  }

  answerPut(number: number, position: Position, response: () => ForwardedResponse): void {
    if (!this.#knowsPuts) return this.answer(number, response());
    this.#outgoing.addPut(number, position);
    this.#noteAnswer();
  }

  answer(number: number, response: ForwardedResponse): void {
    this.#outgoing.addAnswer(number, response);
    this.#noteAnswer();
  }

  #noteAnswer(): void {
    this.#underWayCount -= 1;
    this.#planFlush();
  }

  /** What is said in one turn leaves together. */
  #planFlush(): void {
    if (this.#isFlushPlanned) return;
    this.#isFlushPlanned = true;
    this.#options.clock.defer(() => {
      this.#isFlushPlanned = false;
      this.#notifier.ring();
    });
  }

  #end(): void {
    this.#isEnding = true;
    this.#notifier.ring();
  }

  #drop(reason: unknown): void {
    this.#isEnding = true;
    this.#dropping.abort(reason);
    this.#onTaken();
    this.#notifier.ring();
  }

  async *#answers(): AsyncGenerator<Buffer> {
    while (!this.#dropping.signal.aborted) {
      if (this.#outgoing.length === 0) {
        if (this.#isEnding && this.#underWayCount === 0) break;
        const isRung = await this.#notifier.next(LIMITS.heartbeatIntervalMs);
        if (!isRung && this.#hasHeard) this.#outgoing.addSign('alive', this.#readNumber);
        continue;
      }
      yield this.#outgoing.take();
      this.#onTaken();
    }
    this.#notifier.close();
    this.#outgoing.addSign('end', this.#readNumber);
    yield this.#outgoing.take();
  }
}

/** Of one write. */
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

  onPut(position: Position, response: () => ForwardedResponse): void {
    this.#intake.answerPut(this.#number, position, response);
  }

  onAnswer(response: ForwardedResponse): void {
    this.#intake.answer(this.#number, response);
  }
}
