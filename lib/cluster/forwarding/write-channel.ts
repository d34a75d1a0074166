/**
 * The replica's end of the lasting connection over which it passes writes on: those of one turn of the event
 * loop leave together, and come back together. It opens by itself, and is open once both directions are known
 * to flow: until then, and where the primary is of a release that doesn't know this, each write goes in a
 * request of its own.
 *
 * A write is sent once. When the connection ends, those that may have arrived end as such, and the others can
 * be sent in another way.
 */
import { ShiplogError, messageOf } from '../../base/errors.ts';
import { LIMITS } from '../../base/limits.ts';
import type { Position } from '../../protocol/position.ts';
import { Notifier } from '../../env/time/notifier.ts';
import { type Clock, type Timer, deadlineAfter } from '../../env/time/clock.ts';
import { type Transport, TransportError, readBody } from '../../env/network/transport.ts';
import type { ForwardedResponse, ForwardedWrite } from './forwarded-write.ts';
import {
  IncomingMessages,
  KNOWN_ANSWERS_HEADER,
  OutgoingMessages,
  type WriteMessage,
} from './write-messages.ts';

export interface WriteChannelOptions {
  readonly transport: Transport;
  readonly clock: Clock;
  readonly primaryUrl: string;
  readonly nodeId: string;
  readonly clusterId: string;
}

/** What becomes of a write that was sent. */
export interface ForwardedWriteListener {
  /** It was a put, and is on the primary's disk as `position`. */
  onPut(position: Position): void;
  onAnswer(response: ForwardedResponse): void;
  /** @param mayHaveArrived false where it is certain that nobody will carry it out. */
  onLost(error: TransportError): void;
}

/** Where nothing is to be done, they take some microseconds. Otherwise more writes may come with each. */
const GATHER_TURNS_MIN = 3;
/** As in group commit. */
const GATHER_TURNS_MAX = 8;
/** Without a write for so long, the connection ends: this node may be the primary by now. */
const IDLE_MS_MAX = 60_000;

export class WriteChannel {
  /** Resolves when it has ended: no write is under way any more. */
  readonly ended: Promise<void>;
  readonly #options: WriteChannelOptions;
  readonly #connection = new AbortController();
  readonly #outgoing = new OutgoingMessages();
  /** Rings when there is something to send. */
  readonly #notifier: Notifier;
  /** By number, in their order. */
  readonly #pending = new Map<number, ForwardedWriteListener>();
  #isOpen = false;
  #isFinishing = false;
  #lastNumber = 0;
  /** Of the last write that was given to the transport. */
  #sentNumber = 0;
  /** Of the last write that the primary is known to have read. */
  #readNumber = 0;
  /** No later one is read. */
  #endNumber = Number.POSITIVE_INFINITY;
  #isFlushPlanned = false;
  #silence: Timer | undefined;

  constructor(options: WriteChannelOptions) {
    this.#options = options;
    this.#notifier = new Notifier(options.clock);
    this.ended = this.#run();
  }

  get primaryUrl(): string {
    return this.#options.primaryUrl;
  }

  /** False as long as nobody knows whether it will ever be, and for good when it has ended. */
  get isOpen(): boolean {
    return this.#isOpen;
  }

  /** False for what has to go in a request of its own. */
  takes(write: ForwardedWrite): boolean {
    return this.#isOpen && this.#outgoing.admits(write);
  }

  /**
   * What it takes of `write` is copied.
   * @returns the number of the write.
   */
  send(write: ForwardedWrite, timeoutMs: number, listener: ForwardedWriteListener): number {
    this.#lastNumber += 1;
    this.#pending.set(this.#lastNumber, listener);
    this.#outgoing.addWrite(this.#lastNumber, timeoutMs, write);
    this.#planFlush();
    return this.#lastNumber;
  }

  /**
   * Nobody waits for the answer any more. A write that the primary is not known to have read may still be on
   * its way, and would arrive when its client has long looked what became of it: then the connection ends,
   * and takes it back.
   * @returns false where it is certain that nobody will carry it out.
   */
  giveUp(number: number): boolean {
    this.#pending.delete(number);
    if (number > this.#readNumber) this.close(new Error('the primary has read nothing for too long'));
    return number <= this.#sentNumber;
  }

  /** Takes no more writes, and ends when all that are under way are answered. */
  finish(): void {
    this.#isOpen = false;
    this.#isFinishing = true;
    if (this.#pending.size === 0) this.close(new Error('another node is the primary'));
  }

  close(reason: Error): void {
    this.#isOpen = false;
    this.#connection.abort(reason);
  }

  #planFlush(): void {
    if (this.#isFlushPlanned) return;
    this.#isFlushPlanned = true;
    this.#gather(0);
  }

  /**
   * Clients that were answered together write again together, more or less: as long as each turn brings more
   * writes, they are gathered.
   */
  #gather(turn: number): void {
    const before = this.#lastNumber;
    this.#options.clock.defer(() => {
      if (turn < GATHER_TURNS_MIN || (turn < GATHER_TURNS_MAX && this.#lastNumber > before)) {
        return this.#gather(turn + 1);
      }
      this.#isFlushPlanned = false;
      this.#notifier.ring();
    });
  }

  /** Never rejects. */
  async #run(): Promise<void> {
    const { signal } = this.#connection;
    let reason: unknown;
    try {
      await this.#ask();
      await this.#exchange();
      reason = new Error('the primary has ended the connection');
    } catch (error) {
      reason = signal.aborted ? signal.reason : error;
    }
    this.#silence?.cancel();
    this.close(new Error('the connection has ended'));
    this.#notifier.close();
    for (const [number, listener] of this.#pending) {
      const mayHaveArrived = number <= Math.min(this.#sentNumber, this.#endNumber);
      listener.onLost(
        new TransportError(`POST ${this.primaryUrl}/peer/writes: ${messageOf(reason)}`, {
          cause: reason,
          mayHaveArrived,
        }),
      );
    }
    this.#pending.clear();
  }

  /** Earlier releases would read the endless request below to its end before they refuse it. */
  async #ask(): Promise<void> {
    const { transport, clock, primaryUrl } = this.#options;
    const deadline = deadlineAfter(clock, LIMITS.peerSilentMs, () => new Error('no answer'));
    try {
      const response = await transport.request(primaryUrl, {
        method: 'GET',
        target: '/peer/writes',
        headers: {},
        signal: AbortSignal.any([deadline.signal, this.#connection.signal]),
      });
      await readBody(response.body, LIMITS.controlPayloadBytesMax);
      if (response.status !== 200) {
        throw new ShiplogError(
          'peer-protocol',
          `the primary takes no writes over a lasting connection: HTTP ${response.status}`,
        );
      }
    } finally {
      deadline.cancel();
    }
  }

  async #exchange(): Promise<void> {
    const { transport, primaryUrl, nodeId, clusterId } = this.#options;
    this.#watchSilence();
    const response = await transport.request(primaryUrl, {
      method: 'POST',
      target: '/peer/writes',
      headers: {
        'content-type': 'application/vnd.shiplog.writes',
        'shiplog-forwarded': nodeId,
        'shiplog-cluster': clusterId,
        [KNOWN_ANSWERS_HEADER]: 'puts',
      },
      body: this.#writes(),
      signal: this.#connection.signal,
    });
    if (response.status !== 200) {
      throw new ShiplogError(
        'peer-protocol',
        `the primary refuses the connection for writes: HTTP ${response.status}`,
      );
    }
    const incoming = new IncomingMessages();
    for await (const chunk of response.body) {
      this.#silence?.cancel();
      this.#watchSilence();
      for (const message of incoming.push(chunk)) this.#take(message);
    }
  }

  #watchSilence(): void {
    this.#silence = this.#options.clock.setTimer(LIMITS.peerSilentMs, () =>
      this.close(new Error(`the primary was silent for ${LIMITS.peerSilentMs} ms`)),
    );
  }

  #take(message: WriteMessage): void {
    const { kind, number } = message;
    const lastNumber = kind === 'puts' ? number + message.count - 1 : number;
    if (lastNumber > this.#sentNumber) {
      throw new ShiplogError(
        'peer-protocol',
        `the primary speaks of write ${lastNumber}, ${this.#sentNumber} were sent`,
      );
    }
    this.#readNumber = Math.max(this.#readNumber, lastNumber);
    switch (kind) {
      case 'answer':
        this.#takeListener(number)?.onAnswer(message.response);
        if (this.#isFinishing) this.finish();
        return;
      case 'puts': {
        const { epochNumber, epochTag, lsn } = message.position;
        for (let index = 0; index < message.count; index += 1) {
          this.#takeListener(number + index)?.onPut({ epochNumber, epochTag, lsn: lsn + index });
        }
        if (this.#isFinishing) this.finish();
        return;
      }
      case 'alive':
        // It says so only after it has heard from here.
        this.#isOpen = !this.#isFinishing && !this.#connection.signal.aborted;
        return;
      case 'end':
        this.#isOpen = false;
        this.#endNumber = number;
        return;
      case 'write':
        throw new ShiplogError('peer-protocol', 'the primary sent a write');
    }
  }

  #takeListener(number: number): ForwardedWriteListener | undefined {
    const listener = this.#pending.get(number);
    this.#pending.delete(number);
    return listener;
  }

  async *#writes(): AsyncGenerator<Buffer> {
    const { clock } = this.#options;
    const { signal } = this.#connection;
    let sentMs = clock.monotonicMs();
    while (!signal.aborted) {
      if (this.#lastNumber > this.#sentNumber) sentMs = clock.monotonicMs();
      else if (clock.monotonicMs() - sentMs > IDLE_MS_MAX && this.#pending.size === 0) {
        return this.close(new Error('there is nothing to send'));
      }
      if (this.#outgoing.length === 0) this.#outgoing.addSign('alive', this.#lastNumber);
      this.#sentNumber = this.#lastNumber;
      yield this.#outgoing.take();
      if (this.#outgoing.length > 0) continue;
      await this.#notifier.next(LIMITS.heartbeatIntervalMs);
    }
  }
}
