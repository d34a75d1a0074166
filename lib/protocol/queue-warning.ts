/** What an undo, a restore or a salvage says before it takes job queues to another moment. */
import { counted } from '../base/counted.ts';
import { SEQUENCE_TYPES, typeMarkOf } from './collection-mark.ts';
import type { Value } from './value.ts';

/** The stored value of a list or a stream begins with one of these texts. So does each of its leaves. */
export const SEQUENCE_MARKS = SEQUENCE_TYPES.map(typeMarkOf);

export function isSequence(value: Value | undefined): boolean {
  return typeof value === 'string' && SEQUENCE_MARKS.some((mark) => value.startsWith(mark));
}

export const QUEUE_ADVICE = 'stop the workers first; finished jobs run again, and newer ones vanish';

/** @param count how many lists and streams change, of which `key` is one. */
export function queueWarning(count: number, key: string): string {
  const keys = count === 1 ? 'the list or stream' : `${counted(count, 'list')} or streams, such as`;
  return `this replaces ${keys} ${JSON.stringify(key)} as a whole. If that is a job queue, ${QUEUE_ADVICE}`;
}
