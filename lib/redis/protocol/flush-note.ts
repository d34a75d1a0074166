/**
 * A gateway deletes the keys of a FLUSHDB or FLUSHALL in ordinary batches. The first and the last of them carry a
 * note in a header, from which the primary logs the flush.
 */
import * as v from 'valibot';
import { WHOLE_NUMBER, validated } from '../../base/schema.ts';
import { parsePosition } from '../../protocol/position.ts';

export const FLUSH_HEADER = 'shiplog-flush';

const NOTE = v.object({
  stage: v.picklist(['begins', 'is done', 'broke off']),
  command: v.picklist(['FLUSHDB', 'FLUSHALL']),
  gateway: v.string(),
  /** The address of the Redis client, and its name if it has set one. */
  redisClient: v.string(),
  prefix: v.string(),
  positionBefore: v.custom<string>((text) => parsePosition(String(text)) !== undefined),
  /** The number of keys up to the end of this batch. */
  keys: v.pipe(v.string(), v.toNumber(), WHOLE_NUMBER),
});

export type FlushNote = v.InferOutput<typeof NOTE>;

export function formatFlushNote(note: FlushNote): string {
  return new URLSearchParams({ ...note, keys: String(note.keys) }).toString();
}

export function parseFlushNote(header: string): FlushNote | undefined {
  return validated(NOTE, Object.fromEntries(new URLSearchParams(header)));
}
