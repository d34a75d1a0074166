import { isShiplogError } from '../../base/errors.ts';
import { type Clock, sleep } from './clock.ts';

const RETRY_MS = 100;
const RETRIES_MS_MAX = 10_000;

/**
 * Retries `attempt` while it fails with `overloaded`, so that background work waits for client load to drop.
 * @throws ShiplogError `overloaded` if 10 s of retries did not help, or if `signal` aborts.
 */
export async function whileOverloaded<Result>(
  clock: Clock,
  attempt: () => Promise<Result>,
  signal?: AbortSignal,
): Promise<Result> {
  const begunMs = clock.monotonicMs();
  for (;;) {
    try {
      return await attempt();
    } catch (error) {
      if (!isShiplogError(error, 'overloaded') || clock.monotonicMs() - begunMs > RETRIES_MS_MAX) throw error;
      await sleep(clock, RETRY_MS, signal).catch(() => {});
      if (signal?.aborted === true) throw error;
    }
  }
}
