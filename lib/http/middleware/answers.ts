/** Turns every error into a problem document (RFC 9457), so that each request gets exactly one response. */
import { formatPosition } from '../../protocol/position.ts';
import type { NodeApi } from '../../node/node-api.ts';
import { ETAG_HEADER, POSITION_HEADER, positionAfterProblem } from '../answer/data-answer.ts';
import type { HttpContext, HttpMiddleware, RouteOptions } from '../http-context.ts';
import { logIfInternal, problemOf } from '../answer/problem.ts';
import { problemAsEvent } from '../answer/watch-lines.ts';
import { answerAndClose } from '../connection/lingering-close.ts';
import { announcesBody } from '../request/request-body.ts';
import { ClientGoneError } from '../request/request-chunks.ts';
import type { RequestTarget } from '../request/request-target.ts';

export function answers(options: RouteOptions): HttpMiddleware {
  const { node, logger } = options;
  return async (ctx, next) => {
    try {
      await next();
    } catch (error) {
      if (!(error instanceof ClientGoneError)) {
        logIfInternal(
          logger,
          { method: ctx.method, route: (ctx.state.target as RequestTarget | undefined)?.route },
          error,
        );
      }
      if (error instanceof ClientGoneError || ctx.res.headersSent) {
        // Only closing the connection can still signal the error.
        ctx.respond = false;
        ctx.res.destroy();
        return;
      }
      showProblem(ctx, error, node);
    }
    if (
      ctx.respond !== false &&
      (ctx.state.isAmbiguous === true || (!ctx.req.complete && announcesBody(ctx.req)))
    ) {
      ctx.respond = false;
      answerAndClose(ctx.res, (ctx.body as string | Buffer | null | undefined) ?? '', options);
    }
  };
}

function showProblem(ctx: HttpContext, error: unknown, node: NodeApi): void {
  // The target is undefined if the request was refused before its URL was parsed.
  const target = ctx.state.target as RequestTarget | undefined;
  const plain = problemOf(error);
  const problem = problemAsEvent(plain, ctx.state.route, ctx.req.headers.accept);
  ctx.respond = true;
  ctx.status = problem.status;
  ctx.set(problem.headers);
  // An error is not the value, so it has no ETag. That of a 412 tells the client the key's current version.
  if (problem.status !== 412) ctx.remove(ETAG_HEADER);
  ctx.body = problem.body;
  if (target?.declared.some(({ usesKeys }) => usesKeys) === true) {
    ctx.set(POSITION_HEADER, formatPosition(positionAfterProblem(error, node.reads.visiblePosition())));
  }
}
