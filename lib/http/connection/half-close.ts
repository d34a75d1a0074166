/**
 * Handles a "half-close": the client has closed only its sending side. Such a client may still want its
 * response (RFC 9112, 9.6), as `nc -N` does, but it looks the same as a client that has left.
 *
 * The server normally finishes the request. In three cases it closes the connection instead:
 *
 * - The response is a stream that may be silent for a long time. If the client has left, the stream would
 *   count against the request limit until a send finally fails.
 * - The request is a forwarded write. A replica closes the connection only when it has given up on the write.
 * - The request has to wait before it starts. It could be executed long after its client has given up.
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
 * Watches for a half-close (the client closes its sending side) during a request. Most requests carry on. For
 * those that must not outlive their client, such as a forwarded write, this closes the connection.
 * @param res the response of the request that is about to start.
 * @param node undefined for a listener that serves no node.
 */
export function handleHalfClose(res: ServerResponse, node: DataNode | undefined): void {
  // Save `url` now, because the Koa application later replaces it with the route.
  const { socket, method, url, headers } = res.req;
  const onEnd = (): void => {
    if (needsClient({ method, url, headers }, node)) socket.end();
  };
  // If the client has already closed its sending side, act now, but only if the request is complete. If it is
  // incomplete, the connection must stay open. There are two cases:
  // - The fast path is still passing buffered input to node:http. It will emit `end` again when it is done.
  // - The client sent only part of the request. It should still get its 400 response.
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
