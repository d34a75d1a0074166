/**
 * A short digest of a node's table at one LSN. Equal tables have equal digests, and collisions are very rare.
 */
export interface DigestPoint {
  readonly lsn: number;
  /** The digest as 12 hex digits. */
  readonly digest: string;
}

/** The result of checking a table. `lsn` is the last sound position, or the first damaged one. */
export interface TableFinding {
  readonly isSound: boolean;
  readonly lsn: number;
}
