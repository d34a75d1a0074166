/** Compares two values line by line: JSON indented, other text as it is, and binary values in hex. */
import { diffArrays } from 'diff/lib/diff/array.js';
import { markedTypeOf } from '../protocol/collection-mark.ts';
import { bytesOf } from '../client/calls/bytes.ts';
import { amount, digits } from './formats.ts';
import { hexDump } from './hex-dump.ts';
import { indentJson, isJsonDocument } from './json-text.ts';
import { SHOWN_BYTES_MAX, SHOWN_LENGTH_MAX, type StoredValue } from './stored-value.ts';

export interface Difference {
  readonly lines: readonly DifferenceLine[];
  /** Says what the lines do not show. It is empty if they show everything. */
  readonly remark: string;
}

export interface DifferenceLine {
  readonly kind: 'same' | 'removed' | 'added' | 'skipped';
  /** The line's text. If a line replaces another, the second part is what has changed. */
  readonly parts: readonly [string, string?, string?];
}

interface Texts {
  readonly texts: readonly string[];
  readonly remark: string;
}

const CONTEXT_LINES = 8;
/** The excerpt of a large value has about this many equal characters or bytes around the change. */
const CONTEXT_LENGTH = 64;
const HEX_LINE_BYTES = 8;
/** The search takes quadratic time. Beyond this many changed lines, all lines count as replaced. */
const EDITS_MAX = 1_000;

export function differenceOf(before: StoredValue, after: StoredValue): Difference {
  const { texts, remark } =
    typeof before === 'string' && typeof after === 'string'
      ? textsOf(before, after)
      : excerptsOf(bytesOf(before), bytesOf(after));
  const [old = [], fresh = []] = texts.map((text) => (text === '' ? [] : text.split('\n')));
  const runs = diffArrays(old, fresh, { maxEditLength: EDITS_MAX }) ?? [
    { value: old, removed: true, added: false },
    { value: fresh, removed: false, added: true },
  ];
  const lines = runs.flatMap(({ value, added, removed }, index): readonly DifferenceLine[] => {
    if (!added && !removed) return equalLines(value);
    const neighbour = runs[added ? index - 1 : index + 1];
    const isReplacement = neighbour?.value.length === value.length && (neighbour.added || neighbour.removed);
    return value.map((line, number) => ({
      kind: added ? 'added' : 'removed',
      parts: isReplacement ? splitAtChange(line, neighbour.value[number]!) : [line],
    }));
  });
  return { lines, remark: texts[0] === texts[1] ? 'The values do not differ.' : remark };
}

function textsOf(before: string, after: string): Texts {
  const texts = [before, after];
  if (texts.every((text) => text === '' || (text.length <= SHOWN_LENGTH_MAX && isJsonDocument(text)))) {
    // A collection of the Redis gateway already has one line for each member.
    const indented = texts.map((text) =>
      text === '' || markedTypeOf(text) !== undefined ? text : indentJson(text),
    );
    // Indenting must not hide a difference that is only in the white space.
    if (before === after || indented[0] !== indented[1]) return { texts: indented, remark: '' };
  }
  return excerptsOf(before, after);
}

/** Returns small values whole, and of large ones the part in which they begin to differ. */
function excerptsOf<Value extends StoredValue>(before: Value, after: Value): Texts {
  const [lengthMax, unit] =
    typeof before === 'string' ? [SHOWN_LENGTH_MAX, 'character'] : [SHOWN_BYTES_MAX, 'byte'];
  const longest = Math.max(before.length, after.length);
  const { head, tail } = longest > lengthMax ? equalEnds(before, after) : { head: 0, tail: 0 };
  const start = Math.max(0, head - (head % HEX_LINE_BYTES) - CONTEXT_LENGTH);
  const omittedTail = Math.max(0, tail - CONTEXT_LENGTH);
  const texts = [before, after].map((value) => {
    const part = value.slice(start, Math.min(value.length - omittedTail, start + lengthMax));
    return typeof part === 'string' ? part : hexDump(part, HEX_LINE_BYTES, start);
  });
  if (longest <= lengthMax) return { texts, remark: '' };
  const rest =
    longest - tail > start + lengthMax
      ? 'More differences follow: download the values to see all.'
      : 'The rest is equal.';
  return { texts, remark: `This excerpt begins at ${unit} ${digits(start + 1)}. ${rest}` };
}

function equalLines(texts: readonly string[]): readonly DifferenceLine[] {
  const lines = texts.map((text): DifferenceLine => ({ kind: 'same', parts: [text] }));
  const count = lines.length - 2 * CONTEXT_LINES;
  if (count < 2) return lines;
  return lines.toSpliced(CONTEXT_LINES, count, { kind: 'skipped', parts: [amount(count, 'equal line')] });
}

function splitAtChange(line: string, other: string): DifferenceLine['parts'] {
  const words = wordsOf(line);
  const { head, tail } = equalEnds(words, wordsOf(other));
  const end = words.length - tail;
  return [words.slice(0, head).join(''), words.slice(head, end).join(''), words.slice(end).join('')];
}

function wordsOf(line: string): readonly string[] {
  return line.match(/[\p{L}\p{M}\p{N}]{1,16}|./gsu) ?? [];
}

/** Counts the equal items at the beginning and at the end. No item counts twice. */
function equalEnds(one: ArrayLike<unknown>, other: ArrayLike<unknown>): { head: number; tail: number } {
  const shortest = Math.min(one.length, other.length);
  let head = 0;
  while (head < shortest && one[head] === other[head]) head += 1;
  let tail = 0;
  while (head + tail < shortest && one[one.length - 1 - tail] === other[other.length - 1 - tail]) tail += 1;
  return { head, tail };
}
