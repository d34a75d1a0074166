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
import type { IncomingMessage, ServerResponse } from 'node:http';
import { wantsProgress } from '../answer/progress-lines.ts';
import type { DataNode } from '../data/data-request.ts';
import { isFresh } from '../data/until-shown.ts';
import { FORWARDED_HEADER } from '../request/forwarded-headers.ts';
import { parametersOf } from '../request/parameters.ts';
import { Query } from '../request/query.ts';
import { isDataTarget, parseRequestTarget } from '../request/request-target.ts';

type ReceivedHead = Pick<IncomingMessage, 'method' | 'url' | 'headers'>;

const SILENT_ROUTES: ReadonlySet<string> = new Set(['/watch', '/wal', '/snapshot', '/usage', '/peer/']);

/**
 * Closes the connection at a half-close, if the request must not outlive its client.
 * @param res the response of the request that is about to start.
 * @param node undefined for a listener that serves no node.
 */
export function handleHalfClose(res: ServerResponse, node: DataNode | undefined): void {
  // Save `url` now, because the Koa application later replaces it with the route.
  const { socket, method, url, headers } = res.req;
  const onEnd = (): void => {
    if (needsClient({ method, url, headers }, node)) socket.end();
  };
  // An incomplete request keeps its connection. Either fast-path.ts is about to pass on the missing bytes and
  // to emit `end` again, or the client never sent them and should get its 400.
  if (socket.readableEnded && res.req.complete) return onEnd();
  socket.once('end', onEnd);
  res.once('close', () => socket.off('end', onEnd));
}

function needsClient({ method, url, headers }: ReceivedHead, node: DataNode | undefined): boolean {
  try {
    const target = parseRequestTarget(url!);
    if (SILENT_ROUTES.has(target.route) || target.route === '/undo') return true;
    if (headers[FORWARDED_HEADER] !== undefined) return true;
    const query = new Query(target.search.slice(1));
    if (target.route === '/keys' && !wantsProgress(query)) return true;
    if (node === undefined) return false;

    if (!isFresh(node, parametersOf(query, headers, [...query.keys()]))) return true;

    const isRead = method === 'GET' || method === 'HEAD' || target.route === '/mget';
    return isDataTarget(target) && !isRead && isAwaitingPrimary(node);
  } catch {
    // Ignore the error here. The Koa application will hit the same error and report it to the client.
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
