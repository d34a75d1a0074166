/** Where a client's write is carried out: here, or at the primary, to which this node passes it on or sends the client. */
import { ShiplogError } from '../../base/errors.ts';
import type { ByteRange } from '../../base/operation-codec.ts';
import { type Position, formatPosition } from '../../base/position.ts';
import type { ForwardedResponse, NodeApi, PassedWrite, WriteRoute } from '../../node/node-api.ts';
import { CONTENT_TYPES, DATA_HEADERS, type DataAnswer, POSITION_HEADER, writtenAnswer } from '../answer/data-answer.ts';
import { rangeOf } from '../answer/json-value.ts';
import { CLUSTER_HEADER, FORWARDED_HEADER, relayedAnswer } from './forwarded-write.ts';
import { ClientGoneError } from '../request/request-chunks.ts';
import { IDEMPOTENCY_HEADER } from '../request/repeatable-request.ts';
import type { DataRequest } from './data-request.ts';

/** Undefined where that can't be said at once: whoever carries the request out asks again, and hears what this one would have said. */
export function routeAtOnce(node: NodeApi): WriteRoute | undefined {
  try {
    const route = node.writeRoute();
    if (!(route instanceof Promise)) return route;
    route.catch(() => {});
    return undefined;
  } catch {
    return undefined;
  }
}

/** Whether this node carries writes out itself, and can say so at once. */
export function takesWrites(node: NodeApi): boolean {
  return routeAtOnce(node)?.kind === 'local';
}

/** Nothing has to be asked, nor waited for, before a write is carried out here. */
export function isLocal({ head }: Pick<DataRequest, 'head'>, node: NodeApi): boolean {
  return head.headers[FORWARDED_HEADER] === undefined && takesWrites(node);
}

/** While the primary is changing that takes a while; nothing comes of a write whose client has left by then. @throws ClientGoneError. */
export async function routeOfWrite(request: Pick<DataRequest, 'head' | 'isGone'>, node: NodeApi): Promise<WriteRoute> {
  const route = await node.writeRoute();
  if (request.isGone) throw new ClientGoneError();
  const { [FORWARDED_HEADER]: forwardedBy, [CLUSTER_HEADER]: clusterId } = request.head.headers;
  // A primary that lost its disk may have founded a cluster of its own, where its replicas still send their clients' writes.
  if (forwardedBy !== undefined && clusterId !== undefined && clusterId !== node.clusterId) {
    throw new ShiplogError('other-cluster', `this node belongs to cluster ${node.clusterId}, not to ${String(clusterId).slice(0, 100)}`);
  }
  if (route.kind !== 'local' && forwardedBy !== undefined) {
    // Two nodes that take each other for the primary would pass it to and fro for ever.
    throw new ShiplogError('not-primary', 'this write was forwarded here, but this node is not the primary; it is not forwarded again');
  }
  return route;
}

/** Asked before the upload, too: a node that can't take a write should say so before it takes the body. @returns a redirect, where the client is sent elsewhere. @throws as `routeOfWrite`. */
export async function redirected(request: DataRequest, node: NodeApi): Promise<DataAnswer | undefined> {
  if (isLocal(request, node)) return undefined;
  const route = await routeOfWrite(request, node);
  return route.kind === 'redirect' ? redirectTo(route, request, node) : undefined;
}

/** Sends the client to the primary. Undefined where that is this node. */
export function redirectTo(route: WriteRoute, { target }: Pick<DataRequest, 'target'>, node: NodeApi): DataAnswer | undefined {
  if (route.kind === 'local') return undefined;
  const location = `${route.primaryUrl.replace(/\/$/, '')}${target}`;
  const body = rangeOf(`writes go to ${location}\n`);
  const position = formatPosition(node.visiblePosition());
  return { status: 307, headers: { ...DATA_HEADERS, [POSITION_HEADER]: position, 'Location': location, 'Content-Type': CONTENT_TYPES.text, 'Content-Length': String(body.end) }, body };
}

/** Where another node has to do it, the answer is the primary's, or a redirect to it; else undefined. @throws ShiplogError as the primary's answer failed, ClientGoneError. */
export async function passOn(request: DataRequest, node: NodeApi, body: ByteRange | undefined): Promise<DataAnswer | undefined> {
  if (isLocal(request, node)) return undefined;
  const route = await routeOfWrite(request, node);
  if (route.kind !== 'forward') return redirectTo(route, request, node);
  return await new Promise((resolve, reject) => {
    const listener = {
      onPut: (position: Position) => resolve(writtenAnswer({ position, ack: 'local' }, true, position)),
      // This node is the primary by now.
      onAnswer: (answer: ForwardedResponse | 'local') => resolve(answer === 'local' ? undefined : relayedAnswer(answer, node.visiblePosition())),
      onFailed: reject,
    };
    node.forward(route.primaryUrl, passedWrite(request, body), listener, request.head.writing.durability);
  });
}

/** What goes on to the primary. */
export function passedWrite({ head, method, target, idempotencyKey }: DataRequest, body: ByteRange | undefined): PassedWrite {
  const headers = idempotencyKey === undefined ? head.passedHeaders : { ...head.passedHeaders, [IDEMPOTENCY_HEADER]: idempotencyKey };
  return { method, target, headers, body: body?.bytes.subarray(body.start, body.end) };
}
