import type { Bytes } from './reply.ts';

/** The name of a command, followed by its arguments. */
export type Words = readonly Bytes[];

/** Each word counts this much on top of its length, so that empty words can't fill the memory. */
export const WORD_BYTES = 32;

export function sizeOfWords(words: Words): number {
  return words.reduce((bytes, word) => bytes + word.length + WORD_BYTES, 0);
}
