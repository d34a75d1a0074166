/** Serializes responses exactly as node:http would. All connections of a listener share one buffer. */
import { KIB } from '../../base/limits.ts';
import type { ByteRange } from '../../protocol/operation-codec.ts';
import { formatDeadline } from '../../protocol/row.ts';
import { JSON_SUFFIX } from '../request/conditions.ts';
import { ByteWriter } from './byte-writer.ts';
import { type DataAnswer, ETAG_HEADER, EXPIRES_HEADER, STEP_HEADER, UsualAnswer } from './data-answer.ts';
import { rangeOf } from './json-value.ts';
import { LARGE_ANSWER_BYTES } from './large-answer.ts';
import { headOf } from './problem.ts';

/** The sending side of a client connection. */
export interface Outlet {
  /** Sends a range of bytes. The caller may overwrite them as soon as this method returns. */
  write(bytes: Buffer, start: number, end: number): void;
}

/** The buffer flushes itself when it holds this many bytes. */
const FULL_BYTES = 32 * KIB;
const ETAG_BEGINNING = `\r\n${ETAG_HEADER}: "`;
const STEP_BEGINNING = Buffer.from(`\r\n${STEP_HEADER}: `);

export class AnswerBuffer {
  readonly #keepAliveS: number;
  /**
   * It can't overflow: it is emptied at `FULL_BYTES`, and a response adds less than 2 * `LARGE_ANSWER_BYTES`,
   * because a head or body of `LARGE_ANSWER_BYTES` or more goes directly to the socket.
   */
  readonly #writer = new ByteWriter(Buffer.allocUnsafeSlow(2 * FULL_BYTES + 2 * LARGE_ANSWER_BYTES));
  /** Which part of the buffer goes to which connection. A part ends at the `start` of the next. */
  #pieces: { readonly outlet: Outlet; readonly start: number }[] = [];
  #second = Number.NaN;
  /** The end of a response head, from the Date header on. `last` closes the connection. */
  #endings!: Readonly<Record<'open' | 'last', Buffer>>;

  constructor(keepAliveTimeoutMs: number) {
    this.#keepAliveS = Math.floor(keepAliveTimeoutMs / 1_000);
  }

  /**
   * Appends a response for a connection.
   * @param isLast whether the connection closes after this response.
   */
  add(outlet: Outlet, answer: DataAnswer, hasBody: boolean, isLast: boolean): void {
    if (this.#pieces.at(-1)?.outlet !== outlet) this.#pieces.push({ outlet, start: this.#writer.end });
    if (answer instanceof UsualAnswer) this.#addHead(answer);
    else this.#addRange(outlet, rangeOf(Buffer.from(headOf(answer), 'latin1')));
    this.#writer.add(isLast ? this.#endings.last : this.#endings.open);
    if (hasBody) this.#addRange(outlet, answer.body);
    if (this.#writer.end >= FULL_BYTES) this.flush();
  }

  /** Sends the buffered responses of all connections. */
  flush(): void {
    const pieces = this.#pieces;
    for (let index = 0; index < pieces.length; index += 1) {
      const { outlet, start } = pieces[index]!;
      const end = pieces[index + 1]?.start ?? this.#writer.end;
      if (end > start) outlet.write(this.#writer.bytes, start, end);
    }
    this.#pieces = [];
    this.#writer.end = 0;
  }

  /** Responses share the time in the Date header, because reading the clock for each would be too slow. */
  setDate(wallMs: number): void {
    const second = Math.floor(wallMs / 1_000);
    if (second === this.#second) return;
    this.#second = second;
    const ending = (connection: string): Buffer =>
      Buffer.from(`\r\nDate: ${new Date(second * 1_000).toUTCString()}\r\nConnection: ${connection}\r\n\r\n`);
    this.#endings = {
      open: ending(`keep-alive\r\nKeep-Alive: timeout=${this.#keepAliveS}`),
      last: ending('close'),
    };
  }

  #addHead({ kind, position, keyPosition, expiresAtMs, body, stamp }: UsualAnswer): void {
    const writer = this.#writer;
    writer.add(kind.beginning);
    writer.addPosition(position);
    if (keyPosition !== undefined) {
      writer.addAscii(ETAG_BEGINNING);
      writer.addPosition(keyPosition);
      if (kind.format === 'json') writer.addAscii(JSON_SUFFIX);
      writer.addAscii('"');
    }
    if (expiresAtMs !== null) writer.addAscii(`\r\n${EXPIRES_HEADER}: ${formatDeadline(expiresAtMs)}`);
    writer.add(kind.end);
    if (kind.status !== 304) writer.addDecimal(body.end - body.start);
    if (stamp === undefined) return;
    writer.add(STEP_BEGINNING);
    writer.addAscii(stamp);
  }

  /**
   * Appends bytes to the buffer. A large range is written directly to the connection instead, to avoid a
   * copy.
   */
  #addRange(outlet: Outlet, range: ByteRange): void {
    if (range.end - range.start < LARGE_ANSWER_BYTES) return this.#writer.addRange(range);
    this.flush();
    outlet.write(range.bytes, range.start, range.end);
    this.#pieces.push({ outlet, start: 0 });
  }
}
