/**
 * The kinds of writes that older releases don't know or would misread. Each kind has a write level, which
 * works like a version number: a node at level 3 supports every kind up to level 3. Nodes announce their
 * level to their peers. The SQLite table uses the same numbers as its format version (storage/sqlite/schema).
 */
export const WRITE_KINDS = {
  /** Puts with a deadline. A node at level 1 would accept such a put, but keep the key forever. */
  expiry: { level: 2, what: 'keys that expire' },
  /** The idempotency records of requests with idempotency keys. */
  answers: { level: 3, what: 'idempotency keys' },
} as const satisfies Readonly<Record<string, { readonly level: number; readonly what: string }>>;

export type WriteKind = keyof typeof WRITE_KINDS;

/**
 * The lowest write level, which covers only plain puts and deletes. A node that announces no level has this
 * one.
 */
export const FIRST_WRITE_LEVEL = 1;
export const OWN_WRITE_LEVEL: number = Math.max(...Object.values(WRITE_KINDS).map(({ level }) => level));

/** Lists, for a message, the kinds of writes that level `needed` supports and level `known` does not. */
export function writesBetween(known: number, needed: number): string {
  return Object.values(WRITE_KINDS)
    .filter(({ level }) => level > known && level <= needed)
    .map(({ what }) => what)
    .join(' and ');
}
