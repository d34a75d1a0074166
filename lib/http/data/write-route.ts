/**
 * Decides where an HTTP write goes: this node executes it, forwards it to the primary, or redirects the
 * client.
 */
import { ShiplogError } from '../../base/errors.ts';
import type { WriteRoute } from '../../cluster/forwarding/forwarded-write.ts';
import type { NodeApi } from '../../node/node-api.ts';
import { type DataAnswer, FOUND, UsualAnswer, withHeader } from '../answer/data-answer.ts';
import { rangeOf } from '../answer/json-value.ts';
import { FORWARDED_HEADER } from '../request/forwarded-headers.ts';
import { ClientGoneError } from '../request/request-chunks.ts';
import type { RequestHead } from './request-head.ts';
import { targetForRedirect } from '../request/request-target.ts';
import type { WaitingRequest } from './data-request.ts';
import { CLUSTER_HEADER } from './forwarded-write.ts';

type RoutingNode = Pick<NodeApi, 'clusterId' | 'reads' | 'routing'>;

/**
 * Decides without waiting where a write goes (execute here, forward or redirect). Returns undefined if the
 * decision needs a wait, or if the write must be refused. The caller then uses `routeOfWrite`, which waits or
 * throws the error.
 */
export function routeAtOnce(node: RoutingNode): WriteRoute | undefined {
  try {
    const route = node.routing.writeRoute();
    if (!(route instanceof Promise)) return route;
    route.catch(() => {});
    return undefined;
  } catch {
    return undefined;
  }
}

/**
 * Returns where a write goes (execute here, forward or redirect), and waits if the primary is changing. The
 * write is dropped if its client disconnects during the wait.
 * @throws ClientGoneError, ShiplogError.
 */
export async function routeOfWrite(
  { head, requester }: WaitingRequest,
  node: RoutingNode,
): Promise<WriteRoute> {
  const known = routeAtOnce(node);
  const route = known ?? (await node.routing.writeRoute());
  // If the sender seems to have disconnected, drop the write unless both of these are true:
  // - This node can execute the write without waiting.
  // - The write comes directly from a client, not from a forwarding replica.
  // A client may close only its sending side and still want the response. A replica that disconnects has
  // given up on the write, and has reported that to its own client.
  if (requester.isGone && (known?.kind !== 'local' || head.isForwarded)) {
    throw new ClientGoneError();
  }
  checkForwarded(head, route, node);
  return route;
}

/**
 * Checks that this node may execute a forwarded write. A write that was not forwarded always passes.
 * @throws ShiplogError `other-cluster`, `not-primary`.
 */
export function checkForwarded({ headers }: RequestHead, route: WriteRoute, node: RoutingNode): void {
  if (headers[FORWARDED_HEADER] === undefined) return;
  // Refuse a write that was forwarded from another cluster. A primary that lost its disk may have founded a
  // new cluster. The replicas of the old cluster may still forward writes to that primary.
  const clusterId = headers[CLUSTER_HEADER];
  if (clusterId !== undefined && clusterId !== node.clusterId) {
    throw new ShiplogError(
      'other-cluster',
      `this node belongs to cluster ${node.clusterId}, not to ${String(clusterId).slice(0, 100)}`,
    );
  }
  // A write is forwarded only once. Otherwise two nodes that each take the other for the primary would loop
  // forever.
  if (route.kind !== 'local') {
    throw new ShiplogError(
      'not-primary',
      'this write was forwarded here, but this node is not the primary; it is not forwarded again',
    );
  }
}

/** Returns the 307 response that redirects the client to the primary. */
export function redirectTo(primaryUrl: string, target: string, node: RoutingNode): DataAnswer {
  const location = `${primaryUrl.replace(/\/$/, '')}${targetForRedirect(target)}`;
  return {
    ...withHeader(
      new UsualAnswer(
        FOUND.text,
        node.reads.visiblePosition(),
        undefined,
        rangeOf(`writes go to ${location}\n`),
      ),
      'Location',
      location,
    ),
    status: 307,
  };
}
