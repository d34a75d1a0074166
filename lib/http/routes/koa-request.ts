/** Adapts Koa's requests and responses to the types of http/data. */
import { type DocumentShape, parseJsonObject } from '../../protocol/json-document.ts';
import type { WriteRoute } from '../../cluster/forwarding/forwarded-write.ts';
import type { NodeApi } from '../../node/node-api.ts';
import { type DataAnswer, STEP_HEADER } from '../answer/data-answer.ts';
import { stepStamp } from '../answer/step-stamp.ts';
import type { Client } from '../access/client.ts';
import type { DataNode, WaitingRequest } from '../data/data-request.ts';
import { untilShown } from '../data/until-shown.ts';
import { redirectTo, routeOfWrite } from '../data/write-route.ts';
import type { HttpContext, RouteOptions } from '../http-context.ts';
import type { BodyBounds } from '../request/body-bounds.ts';
import { readRequestBody } from '../request/request-body.ts';
import { RequestHead } from '../data/request-head.ts';

export function requestOf({
  method,
  req,
  res,
  state: { route, target, access, grant },
}: HttpContext): WaitingRequest {
  const requester: Client = {
    get isGone() {
      return res.destroyed;
    },
    onGone(listener) {
      res.once('close', listener);
      return () => res.off('close', listener);
    },
    access,
  };
  const head = new RequestHead(method, route!, target.search, req.headers);
  const isRead = method === 'GET' || method === 'HEAD';
  return { head, requester, grant, isRead, isVerified: false, earlierDoubt: undefined };
}

/** For a route that writes its own response. That gets `Shiplog-Step` where needed, even on an error. */
export function stampedRequestOf(ctx: HttpContext, node: Pick<NodeApi, 'step'>): WaitingRequest {
  const request = requestOf(ctx);
  const { res } = ctx;
  // node:http has no event just before the head is sent, but every response calls `writeHead`.
  const writeHead = res.writeHead.bind(res);
  res.writeHead = ((...given: Parameters<typeof writeHead>) => {
    const stamp = stepStamp(request, node.step);
    if (stamp !== undefined) res.setHeader(STEP_HEADER, stamp);
    return writeHead(...given);
  }) as typeof res.writeHead;
  return request;
}

/** Reads a body that is a JSON object, within the memory for the bodies of reads. */
export async function readJsonBody(
  { req, res }: HttpContext,
  { calls, clock, bodyIdleMs }: RouteOptions,
  bounds: BodyBounds,
  shape: DocumentShape,
): Promise<unknown> {
  const reservation = calls.budgetOf({ bodies: 'of reads' }).open();
  try {
    const body = await readRequestBody(req, res, { reservation, clock, idleMs: bodyIdleMs(), ...bounds });
    return parseJsonObject(body, 'the body', shape);
  } finally {
    reservation.release();
  }
}

/** Waits for the request's `min`, and returns where an import, an undo or a range delete has to run. */
export async function routeOfBulkRequest(request: WaitingRequest, node: DataNode): Promise<WriteRoute> {
  await untilShown(request, node, request.head.parameters);
  return await routeOfWrite(request, node);
}

export function redirect(ctx: HttpContext, primaryUrl: string, node: DataNode): void {
  show(ctx, redirectTo(primaryUrl, ctx.state.target.raw, node));
}

export function show(ctx: HttpContext, { status, headers, body }: DataAnswer): void {
  ctx.status = status;
  ctx.set(headers);
  if (headers['Content-Length'] !== undefined) ctx.body = body.bytes.subarray(body.start, body.end);
}
