/**
 * Writes that earlier releases don't know, or would take for something else. Every kind has a level, and a
 * node knows all kinds up to its own: that is what nodes tell each other. The formats of the table are the
 * same numbers (storage/sqlite/schema).
 */
export const WRITE_KINDS = {
  /** Deadlines: commit 2aab2ed and before it take such a put, and keep the key for ever. */
  expiry: { level: 2, what: 'keys that expire' },
  /** Answers to requests with idempotency keys. */
  answers: { level: 3, what: 'idempotency keys' },
} as const satisfies Readonly<Record<string, { readonly level: number; readonly what: string }>>;

export type WriteKind = keyof typeof WRITE_KINDS;

/** Of nodes that don't say any, and of a log with nothing but plain puts and deletes. */
export const FIRST_WRITE_LEVEL = 1;
export const OWN_WRITE_LEVEL: number = Math.max(...Object.values(WRITE_KINDS).map(({ level }) => level));

/** For messages: what needs a level above `known`, up to `needed`. */
export function writesBetween(known: number, needed: number): string {
  return Object.values(WRITE_KINDS)
    .filter(({ level }) => level > known && level <= needed)
    .map(({ what }) => what)
    .join(' and ');
}
