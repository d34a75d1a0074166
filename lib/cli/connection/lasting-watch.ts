import { type Change, type Client, type WatchOptions, isShiplogError } from '../../client/index.ts';

/**
 * Works like `watchBytes`, but outlasts an outage of all nodes, and resumes where it stopped. A watch that has never
 * started still fails, because its URLs may be wrong.
 * @param onOutage is called each time the client has searched for a node for its whole timeout.
 */
export async function* lastingWatch(
  db: Client,
  options: Omit<WatchOptions, 'onPosition'>,
  onOutage: (error: Error) => void,
): AsyncGenerator<Change<Uint8Array>, void> {
  let reached: string | undefined;
  const onPosition = (position: string): void => void (reached = position);
  for (;;) {
    try {
      for await (const change of db.watchBytes({ ...options, after: reached ?? options.after, onPosition })) {
        reached = change.position ?? reached;
        yield change;
      }
    } catch (error) {
      const isOutage = isShiplogError(error) && [502, 503, 504].includes(error.status);
      if (reached === undefined || !isOutage || options.signal?.aborted === true) throw error;
      onOutage(error);
    }
  }
}
