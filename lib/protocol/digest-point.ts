/**
 * What a node's table was at one LSN, in a few bytes: equal on two nodes where their tables are, and else
 * hardly ever.
 */
export interface DigestPoint {
  readonly lsn: number;
  /** 12 hex digits. */
  readonly digest: string;
}

/**
 * What was found about a table, and at which LSN: the last one where it is sound, the first one where it is
 * not.
 */
export interface TableFinding {
  readonly isSound: boolean;
  readonly lsn: number;
}
