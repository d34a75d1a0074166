/**
 * A consumer of the log that keeps old segments from being deleted, such as an open stream or a replica that
 * is offline. To retain log for a new kind of consumer, implement this interface and add the consumer to the
 * list that the node passes to `neededAfterLsn`.
 */
export interface LogHolder {
  /** The holder still needs every operation after this LSN. Null means that it needs no log. */
  readonly neededAfterLsn: number | null;
}

/** Returns the LSN after which at least one holder still needs the log, or null if none needs any. */
export function neededAfterLsn(holders: readonly LogHolder[]): number | null {
  return lowestLsn(holders.flatMap((holder) => holder.neededAfterLsn ?? []));
}

export function lowestLsn(lsns: readonly number[]): number | null {
  return lsns.length === 0 ? null : Math.min(...lsns);
}
