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

/** Returns undefined if the decision needs a wait or is a refusal. The caller then uses `routeOfWrite`. */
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
 * Waits if the primary is changing, and drops the write if its client disconnects meanwhile.
 * @throws ClientGoneError, ShiplogError.
 */
export async function routeOfWrite(
  { head, requester }: WaitingRequest,
  node: RoutingNode,
): Promise<WriteRoute> {
  const known = routeAtOnce(node);
  const route = known ?? (await node.routing.writeRoute());
  // A client may have closed only its sending side, so its write goes on if this node can execute it at once. A
  // replica that disconnects has given up on the write, and has told its own client so.
  if (requester.isGone && (known?.kind !== 'local' || head.isForwarded)) {
    throw new ClientGoneError();
  }
  checkForwarded(head, route, node);
  return route;
}

/** @throws ShiplogError `other-cluster` or `not-primary` if this node may not execute a forwarded write. */
export function checkForwarded({ headers }: RequestHead, route: WriteRoute, node: RoutingNode): void {
  if (headers[FORWARDED_HEADER] === undefined) return;
  // A primary that lost its disk may have founded a new cluster, to which the old replicas still forward.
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
