/** Says how each type of collection looks in a table. */
import type { MemberOrder, MemberText } from '../redis/protocol/collection-document.ts';
import type { MarkedType } from '../protocol/collection-mark.ts';
import { partsOf, readableText } from '../redis/protocol/member-text.ts';
import { digits, localTime } from './formats.ts';
import type { MemberRow } from './member-change.ts';
import { element, visible } from './page.ts';

interface Look {
  readonly title: string;
  readonly noun: string;
  readonly columns: readonly string[];
  /** The first order is the default. */
  readonly orders: Partial<Record<MemberOrder, string>>;
}

export const LOOKS: Readonly<Record<MarkedType, Look>> = {
  hash: { title: 'Hash', noun: 'field', columns: ['Field', 'Value'], orders: { stored: 'Unsorted' } },
  set: { title: 'Set', noun: 'member', columns: ['Member'], orders: { stored: 'Unsorted' } },
  zset: {
    title: 'Sorted set',
    noun: 'member',
    columns: ['Score', 'Member'],
    orders: { rising: 'Lowest first', falling: 'Highest first', stored: 'Unsorted' },
  },
  list: {
    title: 'List',
    noun: 'item',
    columns: ['Index', 'Item'],
    orders: { rising: 'Head first', falling: 'Tail first' },
  },
  stream: {
    title: 'Stream',
    noun: 'entry',
    columns: ['ID', 'Fields'],
    orders: { falling: 'Newest first', rising: 'Oldest first' },
  },
};

/** A cell shows only the beginning of a long text. The member's dialog shows more. */
const CELL_LENGTH_MAX = 300;
const CELL_FIELDS_MAX = 6;
const NAME_LENGTH_MAX = 60;
/** A number between these times, in seconds or milliseconds since 1970, is most likely a time. */
const [TIME_S_MIN, TIME_S_MAX] = [1e9, 4e9];

export function cellsOf({ member, index, page: { type } }: MemberRow): readonly (readonly Node[])[] {
  const [first, ...others] = partsOf(member) as [MemberText, ...MemberText[]];
  switch (type) {
    case 'hash':
      return [[textOf(first)], [textOf(others[0]!)]];
    case 'set':
      return [[textOf(first)]];
    case 'zset':
      return [[textOf(others[0]!), ...timeIn(Number(others[0]))], [textOf(first)]];
    case 'list':
      return [[textOf(digits(index!))], [textOf(first)]];
    case 'stream':
      return [[textOf(first), ...timeIn(Number.parseInt(first as string, 10))], fieldsOf(others)];
  }
}

/** Returns a few words that tell the row from others, such as `field name`. */
export function nameOf({ member, index, page: { type } }: MemberRow): string {
  const name =
    index === undefined ? visible(readableText(partsOf(member)[0]!, NAME_LENGTH_MAX)) : digits(index);
  return `${LOOKS[type].noun} ${name}`;
}

/** Pairs each name of a stream's entry with its value. */
export function pairsOf(fields: readonly MemberText[]): readonly (readonly [MemberText, MemberText])[] {
  return fields.flatMap((name, index) => (index % 2 === 0 ? [[name, fields[index + 1]!] as const] : []));
}

function textOf(text: MemberText): HTMLElement {
  if (text === '') return element('small', {}, 'empty');
  const shown = visible(readableText(text, CELL_LENGTH_MAX).replaceAll('\n', '↵').replaceAll('\t', '⇥'));
  return element('code', {}, ...(typeof text === 'string' ? [] : [element('small', {}, 'binary ')]), shown);
}

function timeIn(number: number): readonly Node[] {
  const seconds = [number, number / 1_000].find((each) => each >= TIME_S_MIN && each < TIME_S_MAX);
  return seconds === undefined ? [] : [element('small', {}, localTime(new Date(1_000 * seconds)))];
}

function fieldsOf(fields: readonly MemberText[]): readonly Node[] {
  const pairs = pairsOf(fields);
  const shown = pairs
    .slice(0, CELL_FIELDS_MAX)
    .flatMap(([name, value]) => [element('dt', {}, textOf(name)), element('dd', {}, textOf(value))]);
  const moreCount = pairs.length - CELL_FIELDS_MAX;
  return [
    element('dl', {}, ...shown),
    ...(moreCount > 0 ? [element('small', {}, `and ${digits(moreCount)} more`)] : []),
  ];
}
