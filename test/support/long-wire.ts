/** Delays each piece of a stream without holding up the next one, as a wire between distant sites does. */
import { type Clock, sleep } from '../../lib/env/time/clock.ts';

/** The writer has to wait once this many pieces are on their way. */
const WINDOW_PIECES = 64;

type Piece = IteratorResult<Uint8Array>;

export class LongWire {
  readonly #clock: Clock;
  readonly #source: AsyncIterator<Uint8Array>;
  readonly #delayMs: () => number;
  readonly #arrivals: Promise<Piece>[] = [];
  #lastSent: Promise<Piece | undefined> = Promise.resolve(undefined);

  /** While `delayMs` returns 0, the wire reads nothing ahead. */
  constructor(clock: Clock, source: AsyncIterator<Uint8Array>, delayMs: () => number) {
    this.#clock = clock;
    this.#source = source;
    this.#delayMs = delayMs;
  }

  next(): Promise<Piece> {
    while (this.#delayMs() > 0 && this.#arrivals.length < WINDOW_PIECES) this.#readAhead();
    return this.#arrivals.shift() ?? this.#source.next();
  }

  #readAhead(): void {
    const sent = this.#lastSent.then((last) => (last?.done === true ? last : this.#take()));
    const arrival = sent.then(async (piece) => {
      if (piece.done !== true) await sleep(this.#clock, this.#delayMs());
      return piece;
    });
    // The reader meets a failure when it comes to that piece.
    arrival.catch(() => {});
    this.#lastSent = sent;
    this.#arrivals.push(arrival);
  }

  /** Copies the piece, because the writer may use its buffer again. */
  async #take(): Promise<Piece> {
    const piece = await this.#source.next();
    return piece.done === true ? piece : { value: Buffer.from(piece.value) };
  }
}
