/**
 * A short digest of a node's table at one LSN. Equal tables have equal digests, and collisions are very rare.
 */
export interface DigestPoint {
  readonly lsn: number;
  /** The digest as 12 hex digits. */
  readonly digest: string;
}

/**
 * The result of checking a table for damage. `lsn` is one of:
 * - for an intact table, the LSN of the latest check
 * - for a damaged table, the LSN of the first check that found the damage
 */
export interface TableFinding {
  readonly isSound: boolean;
  readonly lsn: number;
}
