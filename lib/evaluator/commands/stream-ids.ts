/** The ids of a stream's entries. An id `MS-SEQUENCE` is one number here, with the milliseconds in its upper 64 bits. */
import { type Bytes, ReplyError } from '../resp/reply.ts';
import { idIn } from '../stored/sequence-format.ts';
import type { Sequence } from '../stored/sequence.ts';

export type StreamId = bigint;

const PART_BITS = 64n;
const PART_MAX = (1n << PART_BITS) - 1n;
/** A search first looks this far from its end. After `GUESSES_MAX` looks, it halves the rest. */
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

/** Returns the first or last id of a range. Its bound may be `-` or `+`, or begin with `(` to leave its id out. */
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

/** Returns undefined behind the last entry, and for an entry whose page is missing. */
export function idAt(stream: Sequence, place: number): StreamId | undefined {
  const [line] = stream.slice(place, place + 1);
  return line === undefined ? undefined : parseId(stream.decoding(() => idIn(line)));
}

/** Returns how many entries have a lower id. */
export function placeOf(stream: Sequence, id: StreamId, near: 'oldest' | 'newest'): number {
  if (id <= 1n) return 0;
  return id > lastIdOf(stream) ? stream.size : placeAmong(stream, id, [0, stream.size], near);
}

/**
 * Returns the place of the first line in a range whose id is not lower. An id near the given end reads only that end.
 * Any other is found in a few pages, because ids rise with the time, which tells about where one stands.
 */
export function placeAmong(
  stream: Sequence,
  id: StreamId,
  [start, end]: readonly [number, number],
  near: 'oldest' | 'newest',
): number {
  let [low, high] = [start, end];
  /** The differences between the id and those just outside the range that is left, once they are known. */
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
    const place = Math.min(low + Math.floor(offset), high - 1);
    const found = idAt(stream, place);
    // After a missing page the evaluation is void, and further guesses would only fetch useless pages.
    if (found === undefined) return near === 'oldest' ? start : end;
    if (found === id) return place;
    const isBelow = found < id;
    // An end of the range that stays counts for less, so that the next guess probably lands beyond the id.
    const weight = isBelow === wasBelow && step === undefined ? 0.5 : 1;
    if (isBelow) [low, below, above] = [place + 1, Number(id - found), above && weight * above];
    else [high, above, below] = [place, Number(found - id), below && weight * below];
    wasBelow = isBelow;
  }
  return low;
}
