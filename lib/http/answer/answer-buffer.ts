/**
 * Where answers become bytes, as node:http would write them. All connections of a listener share it, and it is sent when the turn of
 * the event loop ends: a client that has many connections is woken once instead of for each.
 */
import { KIB } from '../../base/limits.ts';
import type { ByteRange } from '../../base/operation-codec.ts';
import type { Position } from '../../base/position.ts';
import { formatDeadline } from '../../base/row.ts';
import type { Clock } from '../../env/clock.ts';
import { JSON_SUFFIX } from '../request/conditions.ts';
import { type DataAnswer, ETAG_HEADER, EXPIRES_HEADER, UsualAnswer } from './data-answer.ts';
import { rangeOf } from './json-value.ts';
import { LARGE_ANSWER_BYTES } from './large-answer.ts';
import { headOf } from './problem.ts';

/** The sending side of a connection. */
export interface Outlet {
  /** The bytes may change when this returns. */
  write(bytes: Buffer, start: number, end: number): void;
}

/** With so much it does not wait for the end of the turn. */
const FULL_BYTES = 32 * KIB;
const ZERO = 0x30;
const DOT = 0x2e;
const DASH = 0x2d;
const ETAG_BEGINNING = Buffer.from(`\r\n${ETAG_HEADER}: "`);
const ETAG_ENDS = { text: Buffer.from('"'), json: Buffer.from(`${JSON_SUFFIX}"`) } as const;

export class AnswerBuffer {
  readonly #clock: Clock;
  readonly #keepAliveS: number;
  /** There is always room for a head and a body that are not large. */
  readonly #bytes = Buffer.allocUnsafeSlow(2 * FULL_BYTES + 2 * LARGE_ANSWER_BYTES);
  #length = 0;
  /** Each reaches up to the next one. */
  #pieces: { readonly outlet: Outlet; readonly start: number }[] = [];
  #isFlushPlanned = false;
  #second = Number.NaN;
  /** What node:http adds to a head, and the empty line. */
  #endings!: Readonly<Record<'open' | 'last', Buffer>>;

  constructor(clock: Clock, keepAliveTimeoutMs: number) {
    this.#clock = clock;
    this.#keepAliveS = Math.floor(keepAliveTimeoutMs / 1_000);
  }

  /** @param isLast the connection ends with this answer */
  add(outlet: Outlet, answer: DataAnswer, hasBody: boolean, isLast: boolean): void {
    if (!this.#isFlushPlanned) this.#beginTurn();
    if (this.#pieces.at(-1)?.outlet !== outlet) this.#pieces.push({ outlet, start: this.#length });
    if (answer instanceof UsualAnswer) this.#addHead(answer);
    else this.#addRange(outlet, rangeOf(Buffer.from(headOf(answer), 'latin1')));
    this.#addBytes(isLast ? this.#endings.last : this.#endings.open);
    if (hasBody) this.#addRange(outlet, answer.body);
    if (this.#length >= FULL_BYTES) this.flush();
  }

  /** Sends what all connections have added. */
  flush(): void {
    const pieces = this.#pieces;
    for (const [index, { outlet, start }] of pieces.entries()) {
      const end = pieces[index + 1]?.start ?? this.#length;
      if (end > start) outlet.write(this.#bytes, start, end);
    }
    this.#pieces = [];
    this.#length = 0;
  }

  /** All answers of a turn have one date: asking for the time costs as much as writing it. */
  #beginTurn(): void {
    this.#isFlushPlanned = true;
    this.#clock.defer(() => {
      this.#isFlushPlanned = false;
      this.flush();
    });
    const second = Math.floor(this.#clock.wallMs() / 1_000);
    if (second === this.#second) return;
    this.#second = second;
    const ending = (connection: string): Buffer => Buffer.from(`\r\nDate: ${new Date(second * 1_000).toUTCString()}\r\nConnection: ${connection}\r\n\r\n`);
    this.#endings = { open: ending(`keep-alive\r\nKeep-Alive: timeout=${this.#keepAliveS}`), last: ending('close') };
  }

  #addHead({ kind, position, keyPosition, expiresAtMs, body }: UsualAnswer): void {
    this.#addBytes(kind.beginning);
    this.#addPosition(position);
    if (keyPosition !== undefined) {
      this.#addBytes(ETAG_BEGINNING);
      this.#addPosition(keyPosition);
      this.#addBytes(kind.format === 'text' ? ETAG_ENDS.text : ETAG_ENDS.json);
    }
    if (expiresAtMs !== null) this.#length += this.#bytes.write(`\r\n${EXPIRES_HEADER}: ${formatDeadline(expiresAtMs)}`, this.#length, 'latin1');
    this.#addBytes(kind.end);
    if (kind.status !== 304) this.#addDecimal(body.end - body.start);
  }

  /** What is large leaves from where it stands. */
  #addRange(outlet: Outlet, { bytes, start, end }: ByteRange): void {
    if (end - start < LARGE_ANSWER_BYTES) return void (this.#length += bytes.copy(this.#bytes, this.#length, start, end));
    this.flush();
    outlet.write(bytes, start, end);
    this.#pieces.push({ outlet, start: 0 });
  }

  #addBytes(source: Buffer): void {
    this.#bytes.set(source, this.#length);
    this.#length += source.length;
  }

  /** As `formatPosition`. */
  #addPosition({ epochNumber, epochTag, lsn }: Position): void {
    this.#addDecimal(epochNumber);
    this.#bytes[this.#length++] = DOT;
    for (let index = 0; index < epochTag.length; index += 1) this.#bytes[this.#length++] = epochTag.charCodeAt(index);
    this.#bytes[this.#length++] = DASH;
    this.#addDecimal(lsn);
  }

  #addDecimal(value: number): void {
    const start = this.#length;
    this.#length += 1;
    for (let bound = 10; bound <= value; bound *= 10) this.#length += 1;
    for (let at = this.#length - 1, rest = value; at >= start; at -= 1) {
      const digit = rest % 10;
      this.#bytes[at] = ZERO + digit;
      rest = (rest - digit) / 10;
    }
  }
}
