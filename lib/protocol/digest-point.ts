/**
 * A short digest of a node's table at one LSN. Equal tables have equal digests, and collisions are very rare.
 */
export interface DigestPoint {
  readonly lsn: number;
  /** The digest as 12 hex digits. */
  readonly digest: string;
}

/**
 * The result of checking a table for damage. If the table is sound, `lsn` is the last LSN at which it was
 * found sound. Otherwise it is the first LSN at which it was found damaged.
 */
export interface TableFinding {
  readonly isSound: boolean;
  readonly lsn: number;
}
