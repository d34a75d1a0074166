/** The heads of answers as bytes, as node:http would write them. */
import type { Position } from '../../base/position.ts';
import type { Clock } from '../../env/clock.ts';
import type { AnswerBuffer } from './answer-buffer.ts';
import { type DataAnswer, KeyAnswer, type KeyAnswerKind } from './data-answer.ts';
import { headOf } from './problem.ts';

/**
 * The head of a kind of answers, cut where they differ. It is made of one of them, in which three numbers stand that no other
 * answer has: so all are written as that one is.
 */
interface Pattern {
  readonly position: Position;
  readonly keyPosition: Position | undefined;
  /** Up to the LSN of `position`, and what follows it. */
  readonly beginning: Buffer;
  readonly middle: Buffer;
  /** The other numbers, each with what follows it. */
  readonly rest: readonly { readonly isLength: boolean; readonly text: Buffer }[];
  /** All up to the first of them, as the last answer had it: reads mostly name the same position. */
  lastLsn: number;
  lastBeginning: Buffer | undefined;
}

const MARKS = { position: 900_000_000_000_001, keyPosition: 900_000_000_000_002, length: 900_000_000_000_003 } as const;

export class AnswerHeads {
  readonly #clock: Clock;
  readonly #keepAliveLines: string;
  readonly #patterns = new Map<KeyAnswerKind, Pattern>();
  #second = Number.NaN;
  #isTimeHeld = false;
  #dateLine = '';
  /** What node:http adds, and the empty line. */
  #ending = NOTHING;

  constructor(clock: Clock, keepAliveTimeoutMs: number) {
    this.#clock = clock;
    this.#keepAliveLines = `Connection: keep-alive\r\nKeep-Alive: timeout=${Math.floor(keepAliveTimeoutMs / 1_000)}\r\n\r\n`;
  }

  /** @param isLast the connection ends with this answer */
  add(output: AnswerBuffer, answer: DataAnswer, isLast: boolean): void {
    this.#keepDate();
    // A deadline is one more that they differ in.
    if (answer instanceof KeyAnswer && answer.expiresAtMs === null) this.#addByPattern(output, answer);
    else output.addText(headOf(answer), true);
    if (isLast) output.addText(`\r\n${this.#dateLine}Connection: close\r\n\r\n`, true);
    else output.addBytes(this.#ending);
  }

  #addByPattern(output: AnswerBuffer, answer: KeyAnswer): void {
    const { position, keyPosition, body } = answer;
    const pattern = this.#patternOf(answer);
    if (pattern.lastLsn === position.lsn) {
      pattern.lastBeginning ??= Buffer.concat([pattern.beginning, Buffer.from(String(position.lsn)), pattern.middle]);
      output.addBytes(pattern.lastBeginning);
    } else {
      pattern.lastLsn = position.lsn;
      pattern.lastBeginning = undefined;
      output.addBytes(pattern.beginning);
      output.addDecimal(position.lsn);
      output.addBytes(pattern.middle);
    }
    for (const { isLength, text } of pattern.rest) {
      output.addDecimal(isLength ? body.end - body.start : keyPosition!.lsn);
      if (text.length > 0) output.addBytes(text);
    }
  }

  #patternOf(answer: KeyAnswer): Pattern {
    const { kind, position, keyPosition } = answer;
    const known = this.#patterns.get(kind);
    if (known !== undefined && isSameEpoch(known.position, position) && isSameEpoch(known.keyPosition, keyPosition)) return known;
    const marked = new KeyAnswer(kind, { ...position, lsn: MARKS.position }, keyPosition && { ...keyPosition, lsn: MARKS.keyPosition }, { bytes: NOTHING, start: 0, end: MARKS.length });
    const [beginning, , middle, ...rest] = headOf(marked).split(/(90{13}[123])/);
    const pattern: Pattern = {
      position,
      keyPosition,
      beginning: Buffer.from(beginning!),
      middle: Buffer.from(middle!),
      rest: rest.flatMap((each, index) => (index % 2 === 0 ? [{ isLength: Number(each) === MARKS.length, text: Buffer.from(rest[index + 1]!) }] : [])),
      lastLsn: Number.NaN,
      lastBeginning: undefined,
    };
    this.#patterns.set(kind, pattern);
    return pattern;
  }

  /** Until `releaseTime` all answers have one date: asking for the time costs as much as writing it. */
  holdTime(): void {
    this.#isTimeHeld = false;
    this.#keepDate();
    this.#isTimeHeld = true;
  }

  releaseTime(): void {
    this.#isTimeHeld = false;
  }

  #keepDate(): void {
    if (this.#isTimeHeld) return;
    const second = Math.floor(this.#clock.wallMs() / 1_000);
    if (second === this.#second) return;
    this.#second = second;
    this.#dateLine = `Date: ${new Date(second * 1_000).toUTCString()}\r\n`;
    this.#ending = Buffer.from(`\r\n${this.#dateLine}${this.#keepAliveLines}`);
  }
}

const NOTHING = Buffer.alloc(0);

function isSameEpoch(one: Position | undefined, other: Position | undefined): boolean {
  return one?.epochNumber === other?.epochNumber && one?.epochTag === other?.epochTag;
}
