/**
 * Stream entry ids. An id `MS-SEQUENCE` is represented as one 128-bit integer, with the milliseconds in the
 * upper half.
 */
import { type Bytes, ReplyError } from '../resp/reply.ts';
import { idIn } from '../stored/sequence-format.ts';
import type { Sequence } from '../stored/sequence.ts';

export type StreamId = bigint;

const PART_BITS = 64n;
const PART_MAX = (1n << PART_BITS) - 1n;
/** The entries that a search skips before each of its first probes, starting at the likelier end. */
const END_STEPS = [0, 7, 55];
const GUESSES_MAX = 12;
export const ID_MAX: StreamId = idOf(PART_MAX, PART_MAX);

export function idOf(ms: bigint, sequence = 0n): StreamId {
  return (ms << PART_BITS) | sequence;
}

export function msOf(id: StreamId): bigint {
  return id >> PART_BITS;
}

export function formatId(id: StreamId): Bytes {
  return `${msOf(id)}-${id & PART_MAX}`;
}

/** Parses `MS-SEQUENCE`, or `MS` alone. */
export function parseId(text: Bytes, missingSequence = 0n): StreamId {
  const [, ms, sequence = missingSequence] = /^\+?(\d{1,60})(?:-\+?(\d{1,60}))?$/.exec(text) ?? [];
  if (ms === undefined || BigInt(ms) > PART_MAX || BigInt(sequence) > PART_MAX) {
    throw new ReplyError('ERR Invalid stream ID specified as stream command argument');
  }
  return idOf(BigInt(ms), BigInt(sequence));
}

/**
 * Parses a bound of XRANGE into an inclusive id. The bound is `-`, `+`, an id, or `(id`, which is exclusive.
 */
export function parseBound(text: Bytes, side: 'start' | 'end'): StreamId {
  if (text === '-') return 0n;
  if (text === '+') return ID_MAX;
  const isOpen = text.startsWith('(');
  const id = parseId(isOpen ? text.slice(1) : text, side === 'start' ? 0n : PART_MAX);
  if (!isOpen) return id;
  if (id === (side === 'start' ? ID_MAX : 0n)) {
    throw new ReplyError(`ERR invalid ${side} ID for the interval`);
  }
  return side === 'start' ? id + 1n : id - 1n;
}

export function lastIdOf({ lastId }: Sequence): StreamId {
  return lastId === undefined ? 0n : parseId(lastId);
}

/** Returns undefined past the last entry, or if the entry's page has not been fetched. */
export function idAt(stream: Sequence, index: number): StreamId | undefined {
  const [line] = stream.slice(index, index + 1);
  return line === undefined ? undefined : parseId(stream.decoding(() => idIn(line)));
}

/**
 * Returns the index of the first entry whose id is at least `id`. The search starts at the end given by
 * `near`.
 */
export function indexOfId(stream: Sequence, id: StreamId, near: 'oldest' | 'newest'): number {
  if (id <= 1n) return 0;
  return id > lastIdOf(stream) ? stream.size : indexAmong(stream, id, [0, stream.size], near);
}

/**
 * Returns the first index in a range of entries, or of pending entries, whose id is at least `id`.
 *
 * Each probe may fetch a page. So the search tries the end `near` first, and then interpolates, which works
 * well because ids are timestamps. After `GUESSES_MAX` probes, it bisects.
 */
export function indexAmong(
  stream: Sequence,
  id: StreamId,
  [start, end]: readonly [number, number],
  near: 'oldest' | 'newest',
): number {
  let [low, high] = [start, end];
  /** The distances from `id` to the nearest smaller and larger ids seen so far. */
  let below: number | undefined;
  let above: number | undefined;
  let wasBelow: boolean | undefined;
  for (let probeCount = 0; low < high; probeCount += 1) {
    let offset = (high - low) / 2;
    const step = END_STEPS[probeCount];
    if (step !== undefined) {
      offset = near === 'oldest' ? Math.min(step, offset) : Math.max(high - low - 1 - step, offset);
    } else if (below === undefined) offset = 0;
    else if (above === undefined) offset = high - low - 1;
    else if (probeCount < GUESSES_MAX) offset = ((high - low) * below) / (below + above);
    const index = Math.min(low + Math.floor(offset), high - 1);
    const found = idAt(stream, index);
    // The page is missing, so the command will run again. Guessing a direction would fetch needless pages.
    if (found === undefined) return near === 'oldest' ? start : end;
    if (found === id) return index;
    const isBelow = found < id;
    // With unevenly spaced ids, every guess may fall on the same side. After two in a row, halve the other
    // side's distance, to pull the next guess towards it.
    const weight = isBelow === wasBelow && step === undefined ? 0.5 : 1;
    if (isBelow) [low, below, above] = [index + 1, Number(id - found), above && weight * above];
    else [high, above, below] = [index, Number(found - id), below && weight * below];
    wasBelow = isBelow;
  }
  return low;
}
