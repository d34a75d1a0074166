/**
 * Finds out whether a URL leads to a node of a supported release, and to its route for Redis commands. A proxy may
 * answer a path that it does not know with anything, even with the page that it shows in an outage. So only a node's
 * own answer counts, and a read tells a closed route from an outage.
 */
import { isShiplogError } from '../../base/coded-error.ts';
import type { Call } from '../../client/calls/calls.ts';
import { EMPTY_READ } from '../../client/routing/cluster-facts.ts';
import { REDIS_PROBE } from './redis-call.ts';

/** A URL is `unreachable` if no node answers there, and `outdated` if its node has a release before 2.0.0. */
export type NodeState = 'supported' | 'outdated' | 'unreachable';
export type RouteState = 'open' | 'closed' | Exclude<NodeState, 'supported'>;

/** Sends a call to the URL, without a retry. */
type SendOnce = <Result>(call: Call<Result>) => Promise<Result>;

/** Releases before 2.0.0 refuse the read level `any`. Their facts would not tell them apart. */
const RELEASE_PROBE = { ...EMPTY_READ, target: `${EMPTY_READ.target}&read=any` };

export async function probeRedisRoute(sendOnce: SendOnce): Promise<RouteState> {
  const answer = await sendOnce(REDIS_PROBE).catch((error: unknown) => error);
  const node = await probeNode(sendOnce);
  if (node !== 'outdated' && isShiplogError(answer, 'bad-request')) return 'open';
  return node === 'supported' ? 'closed' : node;
}

export async function probeNode(sendOnce: SendOnce): Promise<NodeState> {
  try {
    const { position } = await sendOnce(RELEASE_PROBE);
    return position === undefined ? 'unreachable' : 'supported';
  } catch (error) {
    const isRefused = isShiplogError(error, 'bad-request') || isShiplogError(error, 'unknown-parameter');
    return isRefused ? 'outdated' : 'unreachable';
  }
}
