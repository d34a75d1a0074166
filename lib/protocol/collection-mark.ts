/** The mark of a hash, set or sorted set of the Redis gateway. lib/evaluator/stored/FORMAT.md describes the value. */

export const COLLECTION_TYPES = ['hash', 'set', 'zset'] as const;
export type CollectionType = (typeof COLLECTION_TYPES)[number];

/** The random digits keep any other value from beginning like this by accident. */
export const COLLECTION_MARK = '{"~shiplog-c7f3e19a/';

/** Returns the text with which a stored value of this type begins. */
export function headOf(type: CollectionType | 'string'): string {
  return `${COLLECTION_MARK}${type}":`;
}

/** Returns the type that a stored value claims, or undefined if the value is no collection. */
export function collectionTypeOf(stored: string): CollectionType | undefined {
  return COLLECTION_TYPES.find((type) => stored.startsWith(headOf(type)));
}
