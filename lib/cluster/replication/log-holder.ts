/**
 * Something that keeps old log segments from being deleted, such as an open stream or an offline replica.
 *
 * To add a new kind of holder, put it in the list that the node passes to `neededAfterLsn()`.
 */
export interface LogHolder {
  /** The holder still needs every operation after this LSN. Null means that it needs no log. */
  readonly neededAfterLsn: number | null;
}

/**
 * Returns the lowest `neededAfterLsn` of all holders. Every operation after that LSN must be kept. Returns
 * null if no holder needs any log.
 */
export function neededAfterLsn(holders: readonly LogHolder[]): number | null {
  return lowestLsn(holders.flatMap((holder) => holder.neededAfterLsn ?? []));
}

export function lowestLsn(lsns: readonly number[]): number | null {
  return lsns.length === 0 ? null : Math.min(...lsns);
}
