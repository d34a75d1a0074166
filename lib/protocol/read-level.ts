/**
 * How fresh the result of a read must be.
 *
 *   any       The node answers from the data that it has.
 *   current   The read shows every acknowledged write. A node that is not in step asks the primary.
 *   step      Like `current`, but only a node in step answers, and so no primary that may have been replaced.
 */
export type ReadLevel = 'any' | 'current' | 'step';

export type ReadDefault = Exclude<ReadLevel, 'step'>;

/** Works like the parameter `read`. Clients and peers use it, because no node refuses an unknown header. */
export const READ_HEADER = 'shiplog-read';
export const ACCEPTS_STALE = { [READ_HEADER]: 'any' } as const;
