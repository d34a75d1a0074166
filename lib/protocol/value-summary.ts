/** Describes a stored value by its type and size, as a Redis client would see them. */
import { type MarkedType, countMembers, markedTypeOf, typeMarkOf } from './collection-mark.ts';

export type ValueSummary =
  | { readonly type: 'string'; readonly bytes: number }
  | { readonly type: MarkedType; readonly members: number };

/** @param marked the value itself. It may be left out if it does not begin with `COLLECTION_MARK`. */
export function summaryOf(storedBytes: number, marked = ''): ValueSummary {
  const type = markedTypeOf(marked);
  if (type !== undefined) return { type, members: countMembers(marked) };
  const escape = marked.startsWith(typeMarkOf('string')) ? typeMarkOf('string') : '';
  return { type: 'string', bytes: storedBytes - escape.length };
}
