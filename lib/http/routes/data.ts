/** Data calls that came through node:http: what they mean is in data/. */
import type { Router } from '@koa/router';

import type { DataAnswer } from '../answer/data-answer.ts';
import { ResponseWriter } from '../answer/response-writer.ts';
import { DATA_CALLS } from '../data/data-calls.ts';
import type { HttpContext, HttpState, RouteOptions } from '../http-context.ts';
import { ClientGoneError } from '../request/request-chunks.ts';
import { KoaRequest } from './koa-request.ts';

export function addDataRoutes(router: Router<HttpState>, { calls, clock, bodyIdleMs, stallMs }: RouteOptions): void {
  for (const call of DATA_CALLS) {
    router.register(call.route, [...call.methods], async (ctx: HttpContext): Promise<void> => {
      const reservation = calls.budgetOf(call).open();
      try {
        const answer = await new Promise<DataAnswer | undefined>((resolve) => {
          const request = new KoaRequest(ctx, { reservation, clock, idleMs: bodyIdleMs }, call.parameters);
          const known = calls.answer(call, request, { onAnswer: (_request, later) => resolve(later) });
          if (known !== undefined) resolve(known);
        });
        if (answer === undefined) throw new ClientGoneError();
        if (answer.memory === undefined) show(ctx, answer);
        else await sendLarge(ctx, answer, new ResponseWriter(ctx.res, { clock, stallMs }));
      } finally {
        // Not before the answer: until then the values are in memory, and somebody has to count them.
        reservation.release();
      }
    });
  }
}

export function show(ctx: HttpContext, { status, headers, body }: DataAnswer): void {
  ctx.status = status;
  ctx.set(headers);
  if (headers['Content-Length'] !== undefined) ctx.body = Buffer.from(body.bytes.subarray(body.start, body.end));
}

/** A client that takes nothing of it for a while is dropped. */
async function sendLarge(ctx: HttpContext, { status, headers, body, memory }: DataAnswer, writer: ResponseWriter): Promise<void> {
  const { res } = ctx;
  // It left while it waited, and has closed already: nobody would give the memory back.
  if (res.destroyed) {
    memory!.release();
    throw new ClientGoneError();
  }
  res.once('close', () => memory!.release());
  ctx.status = status;
  ctx.set(headers);
  ctx.respond = false;
  if (await writer.write(body.bytes.subarray(body.start, body.end))) res.end();
}
