import { parseDuration } from '../base/duration.ts';

/**
 * How fresh the result of a read must be.
 *
 *   any       The node answers from the data that it has.
 *   a bound   The read shows every write that was acknowledged more than this many ms before it began.
 *   current   The read shows every acknowledged write. A node that is not in step asks the primary.
 *   step      Like `current`, but only a node in step answers, and so no primary that may have been replaced.
 */
export type ReadLevel = 'any' | number | 'current' | 'step';

export type ReadDefault = 'any' | 'current';

/** The option `readDefault`: a `ReadDefault`, or a duration such as `2s`. */
export type ReadDefaultOption = string;

export const READ_LEVEL_EXPECTED = 'any, current, step, or a duration like 2s';

/** Returns undefined if the text is no level. */
export function parseReadLevel(text: string): ReadLevel | undefined {
  if (text === 'any' || text === 'current' || text === 'step') return text;
  const boundMs = parseDuration(text);
  return typeof boundMs === 'number' ? boundMs : undefined;
}

/** Works like the parameter `read`. Clients and peers use it, because no node refuses an unknown header. */
export const READ_HEADER = 'shiplog-read';
export const ACCEPTS_STALE = { [READ_HEADER]: 'any' } as const;
