/**
 * Refuses or warns about input that a route would ignore (see request/stray-input.ts). The fast path leaves
 * such requests to Koa, so all of them pass this check. A replica checks before it forwards.
 */
import { ShiplogError } from '../../base/errors.ts';
import { WARNING_HEADER } from '../answer/data-answer.ts';
import type { HttpContext, HttpMiddleware, RouteOptions } from '../http-context.ts';
import { announcesBody } from '../request/request-body.ts';
import { RequestChunks } from '../request/request-chunks.ts';
import { SEARCHED_BYTES, strayInputIn } from '../request/stray-input.ts';

export function strayInputCheck(options: RouteOptions): HttpMiddleware {
  return async (ctx, next) => {
    const body = ctx.state.route?.input?.body;
    if (body !== undefined && body !== 'options') {
      checkStrayInput(ctx, options, body === 'parsed' ? undefined : await beginningOfBody(ctx, options));
    }
    await next();
  };
}

/**
 * A route whose body holds its options calls this itself, once it has read the body.
 * @throws ShiplogError `unknown-parameter`.
 */
export function checkStrayInput(ctx: HttpContext, { calls }: RouteOptions, body?: string): void {
  const { headers, socket } = ctx.req;
  const { route, target, grant } = ctx.state;
  const stray = strayInputIn(route!, { search: target.search, headers, body });
  if (stray === undefined) return;
  if (stray.isRefused) throw new ShiplogError('unknown-parameter', stray.message);
  ctx.set(WARNING_HEADER, stray.message);
  calls.warnings.log(target.route, stray.message, grant.name, socket.remoteAddress);
}

async function beginningOfBody(
  { req, res }: HttpContext,
  { clock, bodyIdleMs }: RouteOptions,
): Promise<string> {
  if (!announcesBody(req)) return '';
  if (req.headers.expect !== undefined && req.httpVersionMinor === 1) res.writeContinue();
  const chunks = new RequestChunks(req, { clock, idleMs: bodyIdleMs() });
  let bytes = '';
  try {
    while (bytes.length < SEARCHED_BYTES) {
      const chunk = await chunks.next();
      if (chunk === undefined) break;
      bytes += chunk.toString('latin1', 0, SEARCHED_BYTES - bytes.length);
    }
  } finally {
    chunks.stop(new Error('the rest of the body is ignored'));
    // Discard the rest, so that the connection is not stuck on it.
    req.resume();
  }
  return Buffer.from(bytes, 'latin1').toString();
}
