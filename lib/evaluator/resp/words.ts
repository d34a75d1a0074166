import type { Bytes } from './reply.ts';

/** The name of a command, followed by its arguments. */
export type Words = readonly Bytes[];

/**
 * The overhead counted for each argument in addition to its length, so that empty arguments can't exhaust
 * memory.
 */
export const WORD_BYTES = 32;

export function sizeOfWords(words: Words): number {
  return words.reduce((bytes, word) => bytes + word.length + WORD_BYTES, 0);
}
