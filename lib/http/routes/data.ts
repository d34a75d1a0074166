/** Serves the data calls that the fast path (http/connection) leaves to Koa. */
import type { DataAnswer } from '../answer/data-answer.ts';
import { rangeOf } from '../answer/json-value.ts';
import { ResponseWriter } from '../answer/response-writer.ts';
import { type DataCall, DataRequest } from '../data/data-request.ts';
import type { HttpContext, KoaRoute, RouteOptions } from '../http-context.ts';
import type { BodyBounds } from '../request/body-bounds.ts';
import { readRequestBody } from '../request/request-body.ts';
import { ClientGoneError } from '../request/request-chunks.ts';
import { requestOf, show } from './koa-request.ts';

export function koaRouteOf(call: DataCall): KoaRoute {
  return { ...call, usesKeys: true, handle: (ctx, options) => execute(call, ctx, options) };
}

async function execute(call: DataCall, ctx: HttpContext, options: RouteOptions): Promise<void> {
  const { calls, clock, bodyIdleMs, stallMs } = options;
  const reservation = calls.budgetOf(call).open();
  const { promise, resolve } = Promise.withResolvers<DataAnswer | undefined>();
  const { head, requester: client } = requestOf(ctx);
  const requester = Object.assign(client, {
    address: ctx.req.socket.remoteAddress ?? null,
    readBody: async (bounds: BodyBounds) => {
      const beganMs = clock.monotonicMs();
      let body: Buffer | undefined;
      try {
        body = await readRequestBody(ctx.req, ctx.res, {
          reservation,
          clock,
          idleMs: bodyIdleMs(),
          ...bounds,
        });
        return rangeOf(body);
      } finally {
        request.upload = { bytes: body?.length ?? 0, durationMs: clock.monotonicMs() - beganMs };
      }
    },
    onAnswer: (_request: DataRequest, answer: DataAnswer | undefined) => resolve(answer && copyOf(answer)),
  });
  const key = Buffer.from(ctx.state.target.rawKey ?? '', 'latin1');
  const request = new DataRequest(call, head, requester, key, 0, key.length, key.length, key.length);
  ctx.state.isDataCall = true;
  try {
    calls.execute(request);
    const answer = await promise;
    if (answer === undefined) throw new ClientGoneError();
    if (answer.memory === undefined) show(ctx, answer);
    else await sendLarge(ctx, answer, new ResponseWriter(ctx.res, { clock, stallMs }));
  } finally {
    // The body's values stay in memory until the response is done.
    reservation.release();
  }
}

function copyOf({ status, headers, body, memory }: DataAnswer): DataAnswer {
  return { status, headers, body: rangeOf(Buffer.from(body.bytes.subarray(body.start, body.end))), memory };
}

/** Sends a large response, and disconnects a client that stops reading it. */
async function sendLarge(
  ctx: HttpContext,
  { status, headers, body, memory }: DataAnswer,
  writer: ResponseWriter,
): Promise<void> {
  const { res } = ctx;
  // If the client has already disconnected, no `close` event will release the memory.
  if (res.destroyed) {
    memory!.release();
    throw new ClientGoneError();
  }
  res.once('close', () => memory!.release());
  ctx.status = status;
  ctx.set(headers);
  ctx.respond = false;
  if (await writer.write(body.bytes)) res.end();
}
