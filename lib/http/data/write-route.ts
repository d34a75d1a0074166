/**
 * Where a client's write is carried out: here, or at the primary, to which this node passes it on or sends
 * the client.
 */
import { ShiplogError } from '../../base/errors.ts';
import type { NodeApi } from '../../node/node-api.ts';
import type { WriteRoute } from '../../cluster/forwarding/forwarded-write.ts';
import { type DataAnswer, FOUND, UsualAnswer, withHeader } from '../answer/data-answer.ts';
import { rangeOf } from '../answer/json-value.ts';
import { ClientGoneError } from '../request/request-chunks.ts';
import type { RequestHead } from '../request/request-head.ts';
import { targetForRedirect } from '../request/request-target.ts';
import type { WaitingRequest } from './data-request.ts';
import { CLUSTER_HEADER, FORWARDED_HEADER } from './forwarded-write.ts';

type RoutingNode = Pick<NodeApi, 'clusterId' | 'reads' | 'routing'>;

/** Undefined where that can't be said at once: `routeOfWrite` then says what this one would have said. */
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
 * While the primary is changing that takes a while; nothing comes of a write whose client has left by then.
 * @throws ClientGoneError, ShiplogError.
 */
export async function routeOfWrite(
  { head, requester }: WaitingRequest,
  node: RoutingNode,
): Promise<WriteRoute> {
  const known = routeAtOnce(node);
  const route = known ?? (await node.routing.writeRoute());
  // A client that has only ended its side is answered. A replica that has given up has told its client so.
  if (requester.isGone && (known?.kind !== 'local' || head.headers[FORWARDED_HEADER] !== undefined)) {
    throw new ClientGoneError();
  }
  checkForwarded(head, route, node);
  return route;
}

/**
 * Of a write that a replica may have passed on.
 * @throws ShiplogError `other-cluster`, `not-primary`.
 */
export function checkForwarded({ headers }: RequestHead, route: WriteRoute, node: RoutingNode): void {
  if (headers[FORWARDED_HEADER] === undefined) return;
  // A primary that lost its disk may have founded a cluster of its own, where its replicas still send their
  // clients' writes.
  const clusterId = headers[CLUSTER_HEADER];
  if (clusterId !== undefined && clusterId !== node.clusterId) {
    throw new ShiplogError(
      'other-cluster',
      `this node belongs to cluster ${node.clusterId}, not to ${String(clusterId).slice(0, 100)}`,
    );
  }
  // Two nodes that take each other for the primary would pass it to and fro for ever.
  if (route.kind !== 'local') {
    throw new ShiplogError(
      'not-primary',
      'this write was forwarded here, but this node is not the primary; it is not forwarded again',
    );
  }
}

/** Sends the client to the primary. */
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
