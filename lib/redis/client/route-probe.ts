/**
 * Finds out whether a URL leads to the route for Redis commands. A proxy may answer a path that it does not know with
 * anything, even with the page that it shows in an outage. So only a node's own answer counts, and a read on an old
 * route tells a closed route from an outage.
 */
import { isShiplogError } from '../../base/coded-error.ts';
import type { Call } from '../../client/calls/calls.ts';
import { REDIS_PROBE } from './redis-call.ts';
import { factsFrom } from '../../client/routing/cluster-facts.ts';

/** A URL is `unreachable` if no node answers there, on any route. */
export type RouteState = 'open' | 'closed' | 'unreachable';

/** @param sendOnce sends a call to the URL, without a retry. */
export async function probeRedisRoute(
  sendOnce: <Result>(call: Call<Result>) => Promise<Result>,
): Promise<RouteState> {
  const answer = await sendOnce(REDIS_PROBE).catch((error: unknown) => error);
  if (isShiplogError(answer, 'bad-request')) return 'open';
  return (await factsFrom(sendOnce)) === undefined ? 'unreachable' : 'closed';
}
