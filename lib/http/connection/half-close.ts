/**
 * A client that has closed its sending side may still want its answer (RFC 9112, 9.6), as `nc -N` does. A
 * server can't tell such a client from one that has left. So this server normally finishes the requests of
 * that connection. For three kinds of request, the connection is closed instead:
 *
 * - A stream that may be silent for long. It would count against the request limit until sending fails.
 * - A forwarded write. A replica closes that connection only when it has given up on the write.
 * - A request that has to wait before it starts. It could be executed long after its client has given up.
 */
import type { IncomingMessage, ServerResponse } from 'node:http';

import type { DataNode } from '../data/data-request.ts';
import { FORWARDED_HEADER } from '../data/forwarded-write.ts';
import { isFresh } from '../data/until-shown.ts';
import { parametersOf } from '../request/parameters.ts';
import { Query } from '../request/query.ts';
import { isDataTarget, parseRequestTarget } from '../request/request-target.ts';

type ReceivedHead = Pick<IncomingMessage, 'method' | 'url' | 'headers'>;

const SILENT_STREAM_ROUTES: ReadonlySet<string> = new Set(['/watch', '/wal', '/snapshot', '/peer/']);

/**
 * Closes the connection when its client closes its sending side, but only for a request that must not outlive
 * its client (see the list at the top of this file).
 * @param res the response of the request that is about to start.
 * @param node undefined for a listener that serves no node.
 */
export function handleHalfClose(res: ServerResponse, node: DataNode | undefined): void {
  // Save `url` now, because the Koa application later replaces it with the route.
  const { socket, method, url, headers } = res.req;
  const onEnd = (): void => {
    if (needsClient({ method, url, headers }, node)) socket.end();
  };
  // If the client has already closed its side, act now, unless the request is incomplete. In that case:
  // - The fast path may still be passing its buffered input to node:http. It then emits `end` again.
  // - Or the request is truncated. Ending the socket now would then suppress the 400 response.
  if (socket.readableEnded && res.req.complete) return onEnd();
  socket.once('end', onEnd);
  res.once('close', () => socket.off('end', onEnd));
}

function needsClient({ method, url, headers }: ReceivedHead, node: DataNode | undefined): boolean {
  try {
    const target = parseRequestTarget(url!);
    if (SILENT_STREAM_ROUTES.has(target.route) || headers[FORWARDED_HEADER] !== undefined) return true;
    if (node === undefined) return false;

    const query = new Query(target.search.slice(1));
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
  // Ignore a rejection here. The request's handler asks for the write route again, and reports any failure.
  route.catch(() => {});
  return true;
}
