/**
 * The kinds of writes that older releases don't know or would misread.
 *
 * Each kind has a write level, which works like a version number. A node at level 3 supports every kind up to
 * level 3. Each node tells its peers its level.
 *
 * Levels 1, 2, 3, 5, 7, 8 and 13 also serve as the format versions of the SQLite table (storage/sqlite/schema).
 */
export const WRITE_KINDS = {
  /**
   * Puts of keys that expire. A release without this feature would accept such a put, but keep the key
   * forever.
   */
  expiry: { level: 2, what: 'keys that expire' },
  /** Log records that store a request's outcome, so that a retry gets the same response. */
  answers: { level: 3, what: 'idempotency keys' },
  /**
   * Idempotency keys stored under ordered ids (see http/request/request-ids.ts). An older release can store
   * such a record, so the table's format stays the same. But as the primary, it would not find the record.
   */
  orderedIds: { level: 4, what: 'ordered request ids' },
  /** Puts of values that are not UTF-8. An older release would damage such a value when it reads it. */
  binary: { level: 5, what: 'binary values' },
  /**
   * Frames above `LIMITS.ordinaryFramePayloadBytesMax`. An older release would take one for a torn write. The
   * format of the log's segments records this level, and the table's format stays the same.
   */
  largeFrames: { level: 6, what: 'batches above 17 MiB' },
  /** Touches that are logged without their values. An older release refuses such an operation. */
  renewals: { level: 7, what: 'renewals without their values' },
  /**
   * Puts of pages (see pages.ts). An older release would list them, and delete them while their root still
   * references them.
   */
  pages: { level: 8, what: 'large collections in pages' },
  /**
   * Redis transactions that the primary evaluates. An older release can store their effects and their
   * idempotency records, so no format changes. But as the primary, it could not answer a retry.
   */
  redisCalls: { level: 9, what: 'Redis commands on the primary' },
  /** Streams with consumer groups. An older release stores them whole, but as the primary it could not serve them. */
  groups: { level: 10, what: 'consumer groups' },
  /**
   * Transactions that a gateway sends in parts (see redis/primary/staging). An older release can store their frames, so no
   * format changes. But it would refuse their requests, as the primary or as a replica that forwards them.
   */
  staging: { level: 11, what: 'atomic large scripts' },
  /**
   * The fields `ifAbsentSince` and `force` of a batch, and `absence` of a read. No format changes, but an older release
   * would refuse them.
   */
  recentDeletes: { level: 12, what: 'WATCH on missing keys' },
  /** A table that indexes its expiry times by bucket. Only the upgrade record is logged. */
  expiryBuckets: { level: 13, what: 'expiry times indexed by bucket' },
  /** An older release would archive in plain text as the primary. Nothing is logged: see node/archive-key-guard.ts. */
  encryptedArchive: { level: 14, what: 'an encrypted archive' },
} as const satisfies Readonly<Record<string, { readonly level: number; readonly what: string }>>;

export type WriteKind = keyof typeof WRITE_KINDS;

/** The level of plain puts and deletes, and of a node that reports none. */
export const FIRST_WRITE_LEVEL = 1;
export const OWN_WRITE_LEVEL: number = Math.max(...Object.values(WRITE_KINDS).map(({ level }) => level));

/** Names the features that a node at level `known` lacks, compared with level `needed`. */
export function writesBetween(known: number, needed: number): string {
  return Object.values(WRITE_KINDS)
    .filter(({ level }) => level > known && level <= needed)
    .map(({ what }) => what)
    .join(' and ');
}
