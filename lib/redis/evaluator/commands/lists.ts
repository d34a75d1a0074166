/** The list commands, except for pops and moves, which are in pops.ts. */
import { type Bytes, OK, type Reply, ReplyError } from '../resp/reply.ts';
import type { Argv } from '../resp/argv.ts';
import { decodeElement, encodeElement } from '../stored/sequence-format.ts';
import type { Sequence } from '../stored/sequence.ts';
import type { View } from '../view/view.ts';
import {
  type Arguments,
  type DataCommand,
  type DataCommands,
  READ,
  WRITE,
  parseCount,
  parseIndexRange,
  parseInteger,
  syntaxError,
} from './command.ts';

export type ListEnd = 'left' | 'right';

/** A search first reads this many elements, and four times as many in each further step. */
const FIRST_SEARCH_COUNT = 8;

export const LIST_COMMANDS: DataCommands = {
  lpush: pushing('left', { createsList: true }),
  rpush: pushing('right', { createsList: true }),
  lpushx: pushing('left', { createsList: false }),
  rpushx: pushing('right', { createsList: false }),
  llen: { arity: 2, flags: READ, readsOneValue: true, run: (view, [key]) => view.sequence(key, 'list').size },
  lindex: { arity: 3, flags: READ, readsOneValue: true, run: elementAt },
  lrange: { arity: 4, flags: READ, readsOneValue: true, run: range },
  lpos: { arity: -3, flags: READ, readsOneValue: true, run: positions },
  lset: { arity: 4, flags: WRITE, run: replace },
  linsert: { arity: 5, flags: WRITE, run: insert },
  lrem: { arity: 4, flags: WRITE, run: remove },
  ltrim: { arity: 4, flags: WRITE, run: trim },
};

/** Adds the elements one after another, and returns the list's new length. */
export function push(view: View, key: Bytes, end: ListEnd, elements: Argv): number {
  const list = view.sequence(key, 'list');
  const lines = elements.map(encodeElement);
  if (end === 'left') list.insert(0, lines.reverse());
  else list.insert(list.size, lines);
  view.saveMembers(key, list);
  return list.size;
}

/** Returns the elements from `start` (inclusive) to `end` (exclusive). */
export function elementsOf(list: Sequence, start: number, end: number): Bytes[] {
  return list.decoding(() => list.slice(start, end).map(decodeElement));
}

function pushing(end: ListEnd, { createsList }: { readonly createsList: boolean }): DataCommand {
  return {
    arity: -3,
    flags: WRITE,
    run: (view, [key, ...elements]) =>
      createsList || view.sequence(key, 'list').size > 0 ? push(view, key, end, elements) : 0,
  };
}

function elementAt(view: View, [key, indexText]: Arguments): Reply {
  const list = view.sequence(key, 'list');
  const index = list.size === 0 ? undefined : indexIn(list, indexText);
  return index === undefined ? null : (elementsOf(list, index, index + 1)[0] ?? null);
}

/**
 * Parses a list index, which counts from the end if it is negative. Returns undefined if it is out of range.
 */
function indexIn({ size }: Sequence, text: Bytes): number | undefined {
  const index = Number(parseInteger(text));
  if (index >= size || index < -size) return undefined;
  return index < 0 ? size + index : index;
}

function range(view: View, [key, first, last]: Arguments): Reply {
  const rangeIn = parseIndexRange(first, last);
  const list = view.sequence(key, 'list');
  const { start, end } = rangeIn(list.size);
  return elementsOf(list, start, end);
}

/** LPOS key element [RANK rank] [COUNT count] [MAXLEN length] */
function positions(view: View, [key, element, ...options]: Arguments): Reply {
  let rank = 1;
  let count: number | undefined;
  let length = 0;
  for (let index = 0; index < options.length; index += 2) {
    const [name, value] = [options[index]!.toUpperCase(), options[index + 1]];
    if (value === undefined) throw syntaxError();
    if (name === 'RANK') rank = parseRank(value);
    else if (name === 'COUNT') count = parseCount(value, "ERR COUNT can't be negative");
    else if (name === 'MAXLEN') length = parseCount(value, "ERR MAXLEN can't be negative");
    else throw syntaxError();
  }
  const skippedCount = Math.abs(rank) - 1;
  const indexes = search(view, view.sequence(key, 'list'), element, {
    from: rank > 0 ? 'left' : 'right',
    matchesMax: count === 0 ? Infinity : skippedCount + (count ?? 1),
    lengthMax: length === 0 ? Infinity : length,
  }).slice(skippedCount);
  return count === undefined ? (indexes[0] ?? null) : indexes;
}

function parseRank(text: Bytes): number {
  const rank = parseSymmetric(text);
  if (rank !== 0) return rank;
  throw new ReplyError(
    "ERR RANK can't be zero: use 1 to start from the first match, 2 from the second ... " +
      'or use negative to start from the end of the list',
  );
}

/** Parses a signed 64-bit integer, but rejects -2^63, which can't be negated. */
function parseSymmetric(text: Bytes): number {
  const highest = 2n ** 63n - 1n;
  const value = parseInteger(text);
  if (value >= -highest) return Number(value);
  throw new ReplyError(`ERR value is out of range, value must between ${-highest} and ${highest}`);
}

function replace(view: View, [key, indexText, element]: Arguments): Reply {
  const list = view.sequence(key, 'list');
  if (list.size === 0) throw new ReplyError('ERR no such key');
  const index = indexIn(list, indexText);
  if (index === undefined) throw new ReplyError('ERR index out of range');
  list.remove(index, index + 1);
  list.insert(index, [encodeElement(element)]);
  view.saveMembers(key, list);
  return OK;
}

/** LINSERT key BEFORE | AFTER pivot element */
function insert(view: View, [key, side, pivot, element]: Arguments): Reply {
  const offset = ['BEFORE', 'AFTER'].indexOf(side.toUpperCase());
  if (offset < 0) throw syntaxError();
  const list = view.sequence(key, 'list');
  if (list.size === 0) return 0;
  const [index] = search(view, list, pivot, { from: 'left', matchesMax: 1, lengthMax: Infinity });
  if (index === undefined) return -1;
  list.insert(index + offset, [encodeElement(element!)]);
  view.saveMembers(key, list);
  return list.size;
}

/** LREM key count element. A negative count searches from the right, and 0 removes all matches. */
function remove(view: View, [key, countText, element]: Arguments): Reply {
  const count = parseSymmetric(countText);
  const list = view.sequence(key, 'list');
  const indexes = search(view, list, element, {
    from: count < 0 ? 'right' : 'left',
    matchesMax: count === 0 ? Infinity : Math.abs(count),
    lengthMax: Infinity,
  });
  // Remove the highest index first, so that the indexes of the other matches stay valid.
  for (const index of count < 0 ? indexes : indexes.toReversed()) {
    list.remove(index, index + 1);
    view.transaction.noteRemoved(element);
  }
  if (indexes.length > 0) view.saveMembers(key, list);
  return indexes.length;
}

function trim(view: View, [key, first, last]: Arguments): Reply {
  const rangeIn = parseIndexRange(first, last);
  const list = view.sequence(key, 'list');
  const { start, end } = rangeIn(list.size);
  if (end - start === list.size) return OK;
  list.remove(end, list.size);
  list.remove(0, start);
  view.saveMembers(key, list);
  return OK;
}

interface Search {
  readonly from: ListEnd;
  readonly matchesMax: number;
  /** The maximum number of elements to compare (LPOS's MAXLEN). */
  readonly lengthMax: number;
}

/**
 * Returns the indexes at which an element occurs, in search order. The list is read in growing steps, so an
 * early match avoids reading the remainder.
 */
function search(
  view: View,
  list: Sequence,
  element: Bytes,
  { from, matchesMax, lengthMax }: Search,
): number[] {
  const wanted = encodeElement(element);
  const length = Math.min(list.size, lengthMax);
  const indexes: number[] = [];
  for (let seenCount = 0; seenCount < length && indexes.length < matchesMax && view.pageMissCount === 0;) {
    const count = Math.min(length - seenCount, FIRST_SEARCH_COUNT + 3 * seenCount);
    const start = from === 'left' ? seenCount : list.size - seenCount - count;
    const lines = list.slice(start, start + count);
    const found: number[] = [];
    for (let index = lines.indexOf(wanted); index >= 0; index = lines.indexOf(wanted, index + 1)) {
      found.push(start + index);
    }
    for (const index of from === 'left' ? found : found.reverse()) indexes.push(index);
    seenCount += count;
  }
  return indexes.slice(0, matchesMax);
}
