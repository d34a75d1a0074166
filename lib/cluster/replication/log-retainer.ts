/**
 * Something that keeps old log segments from being deleted, such as an open stream or an offline replica.
 *
 * To add a new kind of retainer, put it in the list that the node passes to `neededAfterLsn()`.
 */
export interface LogRetainer {
  /** The retainer still needs every operation after this LSN. Null means that it needs no log. */
  readonly neededAfterLsn: number | null;
}

/**
 * Returns the lowest `neededAfterLsn` of all retainers. Every operation after that LSN must be kept. Returns
 * null if no retainer needs any log.
 */
export function neededAfterLsn(retainers: readonly LogRetainer[]): number | null {
  return lowestLsn(retainers.flatMap((retainer) => retainer.neededAfterLsn ?? []));
}

export function lowestLsn(lsns: readonly number[]): number | null {
  return lsns.length === 0 ? null : Math.min(...lsns);
}
