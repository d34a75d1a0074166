/**
 * Handles a "half-close": the client has closed only its sending side. Such a client may still want its
 * response (RFC 9112, 9.6), as `nc -N` does, but it looks the same as a client that has left.
 *
 * The server normally finishes the request. In four cases it closes the connection instead:
 *
 * - The response may be silent for a long time, as that of `/watch` or `/usage`. If the client has left,
 *   the request would count against the limit on open requests until a send finally fails.
 * - The request is an undo, or a range delete without progress lines, whose failed send would stop it. A user
 *   who interrupts a wrong one expects it to stop at once.
 * - The request is a write that a replica has forwarded. A replica closes the connection only when it has
 *   given up on the write.
 * - The request can't start yet, for example because there is no primary. It could otherwise be executed long
 *   after its client has given up.
 */
import type { DataNode } from '../data/data-request.ts';
import { isFresh } from '../data/until-shown.ts';
import type { HttpContext, HttpMiddleware, RouteOptions } from '../http-context.ts';
import { FORWARDED_HEADER } from '../request/forwarded-headers.ts';
import { parametersOf } from '../request/parameters.ts';
import { Query } from '../request/query.ts';

/** Closes the connection at a half-close, if the request must not outlive its client. */
export function halfCloseCheck({ node }: RouteOptions): HttpMiddleware {
  return (ctx, next) => {
    const { socket, complete } = ctx.req;
    const onEnd = (): void => {
      if (needsClient(ctx, node)) socket.end();
    };
    // An incomplete request keeps its connection. Either fast-path.ts is about to pass on the missing bytes and
    // to emit `end` again, or the client never sent them and should get its 400.
    if (socket.readableEnded && complete) onEnd();
    else {
      socket.once('end', onEnd);
      ctx.res.once('close', () => socket.off('end', onEnd));
    }
    return next();
  };
}

function needsClient({ method, headers, state: { target, route } }: HttpContext, node: DataNode): boolean {
  if (headers[FORWARDED_HEADER] !== undefined) return true;
  try {
    const query = new Query(target.search.slice(1));
    if (route!.endsAtHalfClose?.(query) === true) return true;
    if (!isFresh(node, parametersOf(query, headers, [...query.keys()]))) return true;
    const isRead = method === 'GET' || method === 'HEAD' || route!.isRead === true;
    return route!.usesKeys === true && !isRead && isAwaitingPrimary(node);
  } catch {
    // The route's handler hits the same error, and reports it to the client.
    return false;
  }
}

function isAwaitingPrimary(node: DataNode): boolean {
  const route = node.routing.writeRoute();
  if (!(route instanceof Promise)) return false;
  // The request's handler calls `writeRoute` again, and reports any error.
  route.catch(() => {});
  return true;
}
