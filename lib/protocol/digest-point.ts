/** A short digest of a node's table at one LSN. Collisions are very rare. */
export interface DigestPoint {
  readonly lsn: number;
  /** The digest as 12 hex digits. */
  readonly digest: string;
}

/**
 * `lsn` is that of the latest check, or for a damaged table that of the first check that found the damage.
 */
export interface TableFinding {
  readonly isSound: boolean;
  readonly lsn: number;
}
